// Package container detects whether the process runs in a container.
package container

import (
	"io/fs"
	"os"
)

// Detect reports whether the process runs in an application container, which is replaced as a whole
// and then usually has a new host name.
func Detect() bool { return detect(os.DirFS("/"), os.Getenv, os.Getpid()) }

// detect ignores namespaces, because systemd also gives them to ordinary services, such as ours
// with ProtectHostname.
func detect(root fs.FS, getenv func(string) string, pid int) bool {
	_, docker := fs.Stat(root, ".dockerenv")
	_, podman := fs.Stat(root, "run/.containerenv")
	// containerd creates no such file, but Kubernetes sets this variable. Elsewhere, the entry
	// point of an image is the first process.
	return docker == nil || podman == nil || getenv("KUBERNETES_SERVICE_HOST") != "" || pid == 1
}
