package setup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The samples hold the settings and the ACL that the init of each release wrote. The keys and
// passwords are generated here, so that the repository has none.
func TestFilesOfEveryReleaseStillLoad(t *testing.T) {
	generated, err := Generate(Options{DataDir: "/data", Hosts: []string{"localhost"}, User: "app", Now: time.Now()})
	testutil.Must(t, err)
	for _, release := range []string{"0.6", "0.7", "0.7-cluster", "0.8", "0.8-cluster"} {
		dir := t.TempDir()
		write(t, dir, generated.Files)
		for _, name := range []string{config.ServiceConf, ACLFile} {
			text, err := os.ReadFile(filepath.Join("testdata", "released", release, name))
			testutil.Must(t, err)
			write(t, dir, []File{{Name: name, Content: text}})
		}

		_, report, err := node.LoadConfig(config.Options{ConfDir: dir, DataDir: t.TempDir()})
		if err != nil || len(report.Warnings) > 0 {
			t.Errorf("%s: %v, and the warnings %q", release, err, report.Warnings)
		}
	}
}
