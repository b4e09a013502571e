package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// OmitDefaults removes the keys that have their default values.
func (r *Report) OmitDefaults() {
	r.Values = slices.DeleteFunc(slices.Clone(r.Values), func(v Value) bool { return !slices.Contains(r.set, v.Key) })
}

// Write prints the effective configuration, followed by who can connect, the client limits, the
// ignored keys, the differences from the Java proxy, the overridden settings and the warnings.
// Secrets are masked.
func (r *Report) Write(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, v := range r.Values {
		fmt.Fprintf(t, "%s\t= %s\t# %s\n", v.Key, v.Value, v.Source) //nolint:errcheck // Flush returns the error
	}
	if err := t.Flush(); err != nil {
		return err
	}
	var b strings.Builder
	section := func(title string, lines []string) {
		if len(lines) == 0 {
			return
		}
		b.WriteString("\n" + title + "\n")
		for _, l := range lines {
			b.WriteString("  " + l + "\n")
		}
	}
	section("Client access by port:", r.Access)
	section("Client limits:", r.Limits)
	section("Keys that are ignored:", r.Ignored)
	section("These files were written for the Java proxy. Differences (see docs/migrate/java.md for more):", r.JavaDifferences)
	section("Overridden settings:", r.Overridden)
	section("Warnings:", r.Warnings)
	_, err := io.WriteString(w, b.String())
	return err
}
