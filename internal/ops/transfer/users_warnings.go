package transfer

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// Lines describes the warnings for people.
func (w *UserWarnings) Lines() (all []string) {
	warn := func(about UserNames, text string) {
		const examples = 5
		names := strings.Join(about.Names[:min(len(about.Names), examples)], ", ")
		if about.Count > examples {
			names += ", ..."
		}
		if about.Count > 0 {
			all = append(all, fmt.Sprintf("warning: %s (%s): %s", termtext.Plural(about.Count, "user"), names, text))
		}
	}
	warn(w.Revoked, "revoked earlier, and therefore skipped; add a user to enroll it again (rocketmqtt users add)")
	warn(w.Shadowed, "shadowed by "+w.ShadowedBy+", which decides about a login until you remove the name there")
	warn(w.Overriding, "the stored user now decides instead of "+w.Overrides+"; change the password with rocketmqtt users set, not passwd")
	warn(w.Superusers, "is_superuser has no effect here; grant the topics in aclFile")

	for _, note := range w.Notes {
		all = append(all, "warning: "+note)
	}
	if len(w.IgnoredColumns) > 0 {
		all = append(all, "ignored columns: "+strings.Join(w.IgnoredColumns, ", "))
	}
	if w.AssumedSHA256 > 0 {
		all = append(all, "hexadecimal hashes were read as SHA-256; test one login, "+
			"because PBKDF2 from EMQX looks the same and does not work")
	}
	return all
}
