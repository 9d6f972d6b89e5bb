package chat

// Limits on link previews.
const (
	PreviewsPerMessageMax = 3  // only the first links of a message get a preview
	RemovedPreviewsMax    = 50 // previews that the author can remove from one message, over all its edits
)

// LinkPreview summarizes a web page. Its fields are plain text, never HTML.
type LinkPreview struct {
	ID          string        `json:"id" doc:"identifies the preview within its message"`
	URL         string        `json:"url" doc:"the link as it is in the message"`
	SiteName    string        `json:"site_name,omitempty"`
	Title       string        `json:"title"`
	Description string        `json:"description,omitempty"`
	Image       *PreviewImage `json:"image,omitempty"`
}

// PreviewImage is a small copy of a page's image, which the cell has decoded and encoded again.
type PreviewImage struct {
	Type   string `json:"type" enum:"image/jpeg,image/png"`
	Width  int    `json:"width"`
	Height int    `json:"height"`
	Data   []byte `json:"data" doc:"the image in base64"`
}

// LinkPreviews is the response of GET …/messages/{message_id}/previews.
type LinkPreviews struct {
	Previews []LinkPreview `json:"previews" maxItems:"3" doc:"in the order of the links"`
	Images   []LinkPreview `json:"images,omitempty" maxItems:"3" doc:"copies of the images that a bot's blocks and attachments refer to by URL"`
	Pending  bool          `json:"pending,omitempty" doc:"true if a page is still being fetched; ask again after a second"`
}

// LinkPreviewSettings holds a workspace's settings for the previews of web pages.
type LinkPreviewSettings struct {
	Enabled   bool `json:"enabled"`
	Available bool `json:"available" required:"false" doc:"false if the operator has disabled previews; ignored in a request"`
}
