package ban

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestCarry(t *testing.T) {
	const soon, later = 4e12, 5e12
	key := Key{Client, "pump"}
	line := func(b Ban) string {
		b.Key = key
		return b.encode() + "\n"
	}
	banned, lifted, again := line(Ban{Version: 1}), line(Ban{Version: 2, Lifted: true}), line(Ban{Version: 3, Purge: true})
	short, long := line(Ban{Version: 4, Expires: soon}), line(Ban{Version: 5, Expires: later})

	for what, tt := range map[string]struct{ backup, replaced, witness, want string }{
		"added":                              {"", banned, "", banned},
		"lifted":                             {banned, banned + lifted, "", lifted},
		"banned again":                       {lifted, again, "", again},
		"shortened":                          {banned, short, "", short},
		"only in the backup":                 {banned, "", "", banned},
		"banned again in a newer backup":     {again, lifted, "", again},
		"prolonged in a newer backup":        {long, short, "", long},
		"a lift with a higher version":       {lifted, banned, "", banned},
		"a shorter ban with a later version": {long, banned, "", banned},
		"a lost ban":                         {lifted, "\x00\x00\n", again, again},
		"a lost lift":                        {banned, "\x00\x00\n", lifted, banned},
		"a lost line end":                    {"", strings.Replace(lifted, "\n", "x", 1) + again, "", again},
	} {
		n, from := newNode(t), filepath.Join(t.TempDir(), "bans.jsonl")
		testutil.Must(t, os.WriteFile(n.path, []byte(tt.backup), 0o600))
		testutil.Must(t, os.WriteFile(from+".witness", []byte(tt.witness), 0o600))
		_, err := Carry(n.path, replica.Replaced{Path: from, Data: []byte(tt.replaced), IsDamaged: tt.witness != ""})
		testutil.Must(t, err)

		n.restart()
		if got := n.Get(key); got == nil || got.encode()+"\n" != tt.want {
			t.Errorf("%s: got %+v, want %s", what, got, tt.want)
		}
	}
}
