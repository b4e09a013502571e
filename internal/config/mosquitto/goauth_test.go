package mosquitto

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdviceOnGoAuthACL(t *testing.T) {
	const conf = "listener 1883\nauth_plugin go-auth.so\nauth_opt_backends files\nauth_opt_files_acl_path /acl\n"
	for acl, want := range map[string][]string{
		"topic deny door/#\r\ntopic read news/#\r\npattern deny %u/role\r\n\r\nuser kiosk\r\ntopic deny own\r\n": {
			"change topic to pattern at /acl:1, /acl:2, because",
			`repeat "topic deny door/#" (/acl:1), "topic deny %u/role" (/acl:3) below every user line`,
		},
		"topic read news/#\npattern deny secret":    {"change topic to pattern at /acl:1, because"},
		"pattern read %u/#\nuser a\ntopic deny own": nil,
	} {
		_, err := translate("m.conf", Flags{}, memoryFiles{"m.conf": conf, "/acl": acl})
		steps := strings.Split(fmt.Sprint(err), "add 'acl_file /acl'")[1]
		if strings.Count(steps, "because") != len(want) {
			t.Errorf("%q: got %s", acl, steps)
		}
		for _, step := range want {
			if !strings.Contains(steps, step) {
				t.Errorf("%q: got %s, want %s", acl, steps, step)
			}
		}
	}

	_, err := translate("m.conf", Flags{}, memoryFiles{"m.conf": conf})
	if !strings.Contains(fmt.Sprint(err), "which cannot be read now") {
		t.Errorf("without the file: %v", err)
	}
}
