package mosquitto

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// Properties returns the settings in the format of our conf files, with their sources as comments.
// If file is the name of a conf file, the result has the settings that belong in it, including
// secrets. If file is empty, it has all settings, and a comment takes the place of each secret.
func (t *Translation) Properties(file string) string {
	var b strings.Builder
	from := ""
	for _, s := range t.Settings {
		k := config.Declaration(s.Key)
		if file != "" && k.File != file {
			continue
		}
		if s.From != from {
			from = s.From
			b.WriteString(Comment(from))
		}
		if file == "" && (k.Secret || (k.Redact != nil && k.Redact(s.Value) != s.Value)) {
			b.WriteString(Comment(s.Key + " is not shown, because it contains a secret"))
			continue
		}
		// A value has no surrounding blanks, and a path may contain a line break only if the
		// working directory does.
		fmt.Fprintf(&b, "%s=%s\n", s.Key, strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`).Replace(s.Value))
	}
	return b.String()
}

// Comment turns each line of text into a comment of a conf file.
func Comment(text string) string {
	var b strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(text, "\r", "\n")) {
		b.WriteString(strings.TrimRight("# "+line, " \n") + "\n")
	}
	return b.String()
}
