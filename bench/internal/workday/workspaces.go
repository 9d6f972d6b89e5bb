package workday

import "fmt"

// slugs returns the workspaces of a population on a Site.
func (p Population) slugs() []string {
	all := []string{workspace}
	for i := 2; i <= p.Workspaces; i++ {
		all = append(all, fmt.Sprint(workspace, "-", i))
	}
	return all
}

// perWorkspace returns the population of each workspace.
func (p Population) perWorkspace() Population {
	n := max(p.Workspaces, 1)
	return Population{Users: p.Users / n, Sockets: p.Sockets / n, Messages: p.Messages / n}
}

// merge combines the companies of several workspaces, which each have the same number of online users.
func merge(parts []Company, online int) (all Company) {
	for _, part := range parts {
		all.Users = append(all.Users, part.Users[:online]...)
	}
	for i, part := range parts {
		for _, c := range part.Channels {
			members := make([]int, len(c.Members))
			for j, user := range c.Members {
				if members[j] = i*online + user; user >= online {
					members[j] = len(all.Users) + user - online
				}
			}
			all.Channels = append(all.Channels, Channel{ID: c.ID, Members: members})
		}
		all.Users = append(all.Users, part.Users[online:]...)
	}
	return all
}
