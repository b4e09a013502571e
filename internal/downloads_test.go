//go:build !race

package internal_test

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// download matches the ways to fetch this project from an address. The module path alone is not an
// address, because imports and replace directives need it.
var download = regexp.MustCompile(strings.Join([]string{
	`git clone\b.*(://|@).*rocketmqtt`,
	`(gh repo clone|gh release download|go get|go mod download) .*rocketmqtt`,
	`go (install|run) .*(github\.com/rocketmqtt|rocketmqtt\S*@)`,
	`(docker|podman|buildah|crictl) (image )?pull .*rocketmqtt`,
	`(docker|podman) (run|create) .* [\w-]+(\.[\w.-]+)?/([\w-]+/)*rocketmqtt(:[\w.-]+)?(\s|$)`,
	`(image|repository)(: |=)"?[a-z][\w.-]*/([\w-]+/)*rocketmqtt`,
	`helm (repo add|pull) .*rocketmqtt`,
	`(apt|apt-get|dnf|yum|brew|snap) install (-\S+ )*rocketmqtt`,
	`(curl|wget) .*://\S*rocketmqtt\S*\.(gz|tgz|tar|zip|deb|rpm|sh)\b`,
	`oci://\S*rocketmqtt`,
	`(ghcr|quay)\.io/\S*rocketmqtt`,
	`://[\w.]*(github\.com|githubusercontent\.com|pkg\.go\.dev)/(\S*/)?rocketmqtt`,
	`://rocketmqtt\.github\.io`,
}, "|"))

func findDownloads(text string) (found []string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		if strings.Contains(line, "rocketmqtt") { // much faster than the expression
			found = append(found, download.FindAllString(line, -1)...)
		}
	}
	return found
}

// The project is not published, so such a command would fail, or fetch a stranger's code.
func TestNothingDownloadsTheProject(t *testing.T) {
	for name, text := range readTextFiles(t, os.DirFS("..")) {
		if path.Ext(name) != ".md" && !within(name, "packaging", "cmd") {
			continue
		}
		for _, found := range findDownloads(text) {
			t.Errorf("%s: %q needs a published project; start from a clone instead", name, found)
		}
	}
}

func TestDownloadsAreFound(t *testing.T) {
	for text, want := range map[string]bool{
		"git clone https://example.com/rocketmqtt/rocketmqtt":               true,
		"git clone git@example.com:rocketmqtt/rocketmqtt.git":               true,
		"go install github.com/rocketmqtt/rocketmqtt/cmd/rocketmqtt@latest": true,
		"go get github.com/rocketmqtt/rocketmqtt":                           true,
		"docker pull rocketmqtt":                                            true,
		"docker run -d \\\n  rocketmqtt/rocketmqtt:0.5":                     true,
		"image: example.com/rocketmqtt/rocketmqtt":                          true,
		"helm repo add rocketmqtt https://example.com/charts":               true,
		"helm install fleet oci://example.com/charts/rocketmqtt":            true,
		"curl -LO https://example.com/rocketmqtt_0.5.0_amd64.deb":           true,
		"apt install -y rocketmqtt":                                         true,
		"Documentation=https://github.com/rocketmqtt/rocketmqtt":            true,

		"go install ./cmd/rocketmqtt":                                         false,
		"go mod edit -replace github.com/rocketmqtt/rocketmqtt=../rocketmqtt": false,
		"apt install ./rocketmqtt_VERSION_amd64.deb":                          false,
		"docker run -v rocketmqtt:/data rocketmqtt":                           false,
		"--set image.repository=REGISTRY/rocketmqtt":                          false,
		"https://github.com/apache/rocketmq-mqtt":                             false,
	} {
		if got := findDownloads(text); (len(got) > 0) != want {
			t.Errorf("%q: found %q, want a download: %v", text, got, want)
		}
	}
}
