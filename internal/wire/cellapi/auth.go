package cellapi

// PathFindWorkspaces returns the IDs of the cell's workspaces that have the slug in the query parameter
// slug, as a JSON array. An empty slug matches every workspace. An edge calls it with GET.
const PathFindWorkspaces = "/internal/v1/workspaces/find"

// FoundWorkspacesMax limits that array. It leaves room for workspaces that the edge knows to be deleted.
const FoundWorkspacesMax = 8
