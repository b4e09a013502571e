// Package docs embeds the manual for the console. It is not part of the supported Go API.
package docs

import "embed"

// Pages holds the manual's index and its pages in Markdown.
//
//go:embed *.md */*.md
var Pages embed.FS
