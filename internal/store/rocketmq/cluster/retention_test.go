package cluster

import (
	"strings"
	"testing"
	"time"
)

func TestExamineRetention(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		reserved string
		expiry   time.Duration
		want     string // empty if no finding is expected
	}{
		{"48", 7 * day, "fileReservedTime=48 hours, but sessions expire after 168 hours"},
		{"168", 7 * day, ""},
		{"168", -1, "sessions never expire"},
		{"", 7 * day, "could not be read, and the default is 72 hours"},
		{"", 3 * day, ""},
	} {
		found := examineRetention("broker a", map[string]string{"fileReservedTime": c.reserved}, c.expiry)
		if (len(found) == 0) != (c.want == "") ||
			(len(found) > 0 && (found[0].Level != LevelWarning || !strings.Contains(found[0].Text, c.want))) {
			t.Errorf("fileReservedTime=%s, session expiry %v: %+v, want %q", c.reserved, c.expiry, found, c.want)
		}
	}
}
