package api

import "parley/cell/internal/previewsapi"

type (
	// LinkPreviews fetches and caches the previews of links. The process must call its Run method.
	LinkPreviews = previewsapi.Service
	// LinkPreviewDeps holds the dependencies of LinkPreviews.
	LinkPreviewDeps = previewsapi.Deps
)

// NewLinkPreviews returns a value for Deps.Previews.
func NewLinkPreviews(d LinkPreviewDeps) *LinkPreviews { return previewsapi.New(d) }
