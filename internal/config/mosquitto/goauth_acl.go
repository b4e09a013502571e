package mosquitto

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
)

// adaptGoAuthACL returns the steps that preserve the meaning of an ACL file of mosquitto-go-auth.
// The plugin applies the lines above the first user line to every user, and lets any deny win. In
// mosquitto's acl_file, those lines apply only to anonymous clients, and a user's own lines win.
func (t *translator) adaptGoAuthACL(path string) (steps []string) {
	const (
		forEveryone = "the plugin applies the lines above the first user line to every user"
		denyWins    = "the plugin lets any deny win"
	)
	text, err := t.files.read(path)
	if err == nil {
		text, err = textfile.Decode(path, text)
	}
	if err != nil {
		return []string{fmt.Sprintf("in that file, which cannot be read now (%v), change topic to pattern above the first user line "+
			"and repeat each pattern deny below every user line, because %s, and %s", err, forEveryone, denyWins)}
	}

	var general, denials []string
	hasUsers := false
	for i, line := range strings.Split(string(text), "\n") {
		at := fmt.Sprintf("%s:%d", path, i+1)
		kind, rule := cutWord(line)
		access, filter := cutWord(rule)
		hasUsers = hasUsers || kind == "user"
		isGeneral := kind == "topic" && !hasUsers
		if isGeneral {
			general = append(general, at)
		}
		if (isGeneral || kind == "pattern") && access == "deny" && filter != "" {
			denials = append(denials, fmt.Sprintf("%q (%s)", "topic deny "+filter, at))
		}
	}

	if general != nil {
		steps = append(steps, "change topic to pattern at "+strings.Join(general, ", ")+", because "+forEveryone)
	}
	if denials != nil && hasUsers {
		steps = append(steps, "repeat "+strings.Join(denials, ", ")+" below every user line, with that user's name for %u "+
			"and + for a level with %c, because "+denyWins)
	}
	return steps
}
