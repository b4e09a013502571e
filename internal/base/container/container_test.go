package container

import (
	"testing"
	"testing/fstest"
)

func TestDetect(t *testing.T) {
	for name, c := range map[string]struct {
		file, variable string
		pid            int
		want           bool
	}{
		"a machine":  {"etc/hostname", "HOSTNAME", 412, false},
		"Docker":     {".dockerenv", "", 7, true},
		"Podman":     {"run/.containerenv", "", 7, true},
		"Kubernetes": {"etc/hostname", "KUBERNETES_SERVICE_HOST", 7, true},
		"containerd": {"etc/hostname", "", 1, true},
	} {
		environment := map[string]string{c.variable: "set"}
		getenv := func(name string) string { return environment[name] }
		if got := detect(fstest.MapFS{c.file: {}}, getenv, c.pid); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
