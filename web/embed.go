// Package web embeds and serves the web clients that `make web` builds into dist. Edges serve
// the chat client, and control nodes serve the console.
package web

import (
	"embed"
	"io/fs"
)

//go:embed all:dist
var dist embed.FS

// Chat returns the built files of the chat client.
func Chat() fs.FS { return clientFiles("chat") }

// Console returns the built files of the operator console.
func Console() fs.FS { return clientFiles("console") }

// clientFiles returns a client's build directory, which is empty if it was never built.
func clientFiles(name string) fs.FS {
	sub, err := fs.Sub(dist, "dist/"+name)
	if err != nil { // only if name is not a valid path
		return embed.FS{}
	}
	return sub
}
