package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestExamineIsolation(t *testing.T) {
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	withUsers := func(names ...string) *config.Config {
		var text []byte
		for _, name := range names {
			text = fmt.Appendf(text, "%s:%s\n", name, hash)
		}
		path := filepath.Join(t.TempDir(), "passwords")
		testutil.Must(t, os.WriteFile(path, text, 0o600))
		return configWithFreePorts(t, "passwordFile="+path)
	}
	expect := func(cfg *config.Config, want string) {
		t.Helper()
		got := ""
		for _, f := range ExamineIsolation(t.Context(), cfg) {
			got += fmt.Sprint(f.Level, " ", f.Text)
		}
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	advice := fmt.Sprint(Doubtful, " security: isolateUsers is off")
	expect(configWithFreePorts(t), "")
	expect(configWithFreePorts(t, "username=fleet", "password=secret"), "")
	expect(configWithFreePorts(t, "httpLoginUrl=http://localhost/"), advice)
	expect(configWithFreePorts(t, "isolateUsers=true"), fmt.Sprint(Fine, " security: isolateUsers is on, so each user gets at most 80%"))
	expect(withUsers("app", "pump"), advice)

	cfg := withUsers("app")
	runUntilHealthy(t, cfg, "/readyz")
	expect(cfg, "")
	testutil.Must(t, newLocalNode(cfg).call(t.Context(), "/users", `{"username":"pump"}`, new(any)))
	expect(cfg, advice)
}
