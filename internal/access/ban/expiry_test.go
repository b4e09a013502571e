package ban

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestNewBanSurvivesClockStepBack(t *testing.T) {
	now, path, key := time.Unix(1e9, 0), filepath.Join(t.TempDir(), "bans"), Key{Client, "rogue"}
	l, err := Open(path, func() time.Time { return now })
	testutil.Must(t, err)
	testutil.Must(t, l.AddAutomatic(key, "", time.Minute))
	now = now.Add(time.Hour)
	testutil.Must(t, l.Sweep())
	now = time.Unix(0, 0)
	_, err = l.Add(key, "", "", 0)
	testutil.Must(t, err)
	testutil.Must(t, l.Close())
	l, err = Open(path, time.Now)
	testutil.Must(t, err)
	if l.Count() != 1 {
		t.Error("the expired ban has replaced the permanent one")
	}
}
