package peer

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// Build compiles the named programs into dir, skipping any that are not built from Go sources in
// this repository. rocketmqtt is built like a release. The first argument is the directory of the
// bench module.
func Build(module, dir string, names ...string) error {
	module, err := filepath.Abs(module)
	if err != nil {
		return err
	}
	sources := map[string][2]string{
		"rocketmqtt": {filepath.Dir(module), "./cmd/rocketmqtt"},
		"mochi":      {module, "./peers/mochi"},
		"floor":      {module, "./peers/floor"},
		"nats":       {module, "./peers/nats"},
	}
	for _, name := range names {
		src, ok := sources[name]
		if !ok {
			continue
		}
		cmd := exec.Command("go", "build", "-trimpath", "-o", filepath.Join(dir, name), src[1])
		if name == "rocketmqtt" { // with cgo, Pebble would keep its memory outside of Go's heap
			cmd = exec.Command(filepath.Join(src[0], "packaging", "compile"), filepath.Join(dir, name))
		}
		cmd.Dir = src[0]
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", name, err, out)
		}
	}
	return nil
}

// BuildOrLink puts rocketmqtt into dir. It links the given binary, or builds one if that is empty.
func BuildOrLink(module, dir, binary string) error {
	if binary == "" {
		return Build(module, dir, Ours)
	}
	binary, err := filepath.Abs(binary)
	if err != nil {
		return err
	}
	return os.Symlink(binary, filepath.Join(dir, Ours))
}

// Version returns the version of a built or installed program. Built programs are in dir.
func Version(module, dir, program string) string {
	switch program {
	case Ours: // the binary may come from a different commit than the checkout
		version, _, _ := strings.Cut(strings.TrimPrefix(run("", filepath.Join(dir, Ours), "version"), Ours+" "), " ")
		return version
	case "mosquitto":
		out, _ := exec.Command("mosquitto", "-h").Output() // exits with status 3
		line, _, _ := strings.Cut(string(out), "\n")
		return strings.TrimPrefix(strings.TrimSpace(line), "mosquitto version ")
	case "flashmq":
		out, _ := exec.Command(os.Getenv(FlashMQEnv), "--version").Output()
		return regexp.MustCompile(`\d+(\.\d+)+`).FindString(string(out))
	case "rumqttd":
		out, _ := exec.Command("rumqttd", "--version").Output()
		return strings.TrimPrefix(strings.TrimSpace(string(out)), "rumqttd ")
	case "mochi":
		return run(module, "go", "list", "-m", "-f", "{{.Version}}", "github.com/mochi-mqtt/server/v2")
	case "nats":
		return run(module, "go", "list", "-m", "-f", "{{.Version}}", "github.com/nats-io/nats-server/v2")
	}
	return run(module, "git", "describe", "--always", "--dirty", "--tags")
}

func run(dir, name string, args ...string) string {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}
