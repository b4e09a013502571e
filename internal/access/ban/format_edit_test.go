package ban_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// With lone CRs, the file must not pass for one interrupted write.
func TestEditedFileIsExplained(t *testing.T) {
	const entry = `{"kind":"client","value":"c","version":1}`
	path := filepath.Join(t.TempDir(), "bans.jsonl")
	for text, want := range map[string]string{
		entry + "\r" + entry + "\r":           "converted to CR",
		"\ufeff" + entry + "\n":               "byte order mark",
		ban.Format().Header("", "0") + "\r\n": "converted to CRLF",
		entry + "\n\n":                        "line 2 is invalid, because it is blank",
	} {
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
		if err := ban.Format().Check(path); !errors.Is(err, replica.ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
