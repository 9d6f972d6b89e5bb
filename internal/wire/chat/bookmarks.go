package chat

// Limits of bookmarks.
const (
	BookmarksMax          = 50 // per channel
	BookmarkTitleRunesMax = 100
	BookmarkURLBytesMax   = 2000
)

// Bookmark is a link that a channel shows above its messages.
type Bookmark struct {
	ID    string `json:"id"`
	Title string `json:"title"`
	URL   string `json:"url"`
}

// BookmarkRequest is the body of a request that adds or changes a bookmark.
type BookmarkRequest struct {
	Title string `json:"title" doc:"1 to 100 characters"`
	URL   string `json:"url" doc:"an http, https or mailto URL of up to 2,000 bytes"`
}

// BookmarkList holds all bookmarks of a channel, oldest first.
type BookmarkList struct {
	Bookmarks []Bookmark `json:"bookmarks"`
}
