package console

import "slices"

// menuEntry is one link in the menu.
type menuEntry struct {
	Title, Path string
	pages       []string // the templates for which the link is marked as current
}

// Shows reports whether the entry stands for the given page.
func (e menuEntry) Shows(page string) bool { return slices.Contains(e.pages, page) }

// Menu returns the links to all pages.
func (*frame) Menu() []menuEntry {
	return []menuEntry{
		{"Overview", "/", []string{"overview"}},
		{"Clients", "/clients", []string{"clients", "client"}},
		{"Topics", "/topics", []string{"topics", "topic", "watch", "clear"}},
		{"Activity", "/activity", []string{"activity"}},
		{"Bans", "/bans", []string{"bans", "ban"}},
		{"Delayed", "/delayed", []string{"delayed"}},
		{"Bridges", "/bridges", []string{"bridges"}},
		{"Explain", "/why", []string{"why"}},
		{"Trace", "/follow", []string{"follow"}},
		{"Test client", "/try", []string{"try"}},
		{"Storage", "/storage", []string{"storage"}},
		{"Settings", "/settings", []string{"settings"}},
	}
}
