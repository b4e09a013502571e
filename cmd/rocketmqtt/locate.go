package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// A broker's data directory depends on more than its conf files: a relative dataDir is resolved
// against the working directory, and a service has variables of its own. This file decides which
// broker a command means. A data directory that the command names, or that is in use here, wins.

// defaultDataDir is the default of the key dataDir.
const defaultDataDir = "data"

// locate makes --conf refer to the same data as it does for the broker that uses it.
func (s *source) locate() {
	if s.located {
		return
	}
	s.located = true
	if s.Conf == "" || s.namesDataDir() {
		return
	}
	if as, ok := s.asService(); ok {
		// A store here may be the leftover of a command that missed the service.
		here := as.localStore()
		if here == "" || (as.storeMarker() != "" && !isAnswering(here)) {
			*s = as
		}
		return
	}
	if dir := findWorkDir(s.Conf); dir != "" && s.localStore() == "" {
		s.workDir = dir
	}
}

// locateForServing is locate for serve, which takes over the service's store only if it would
// otherwise start empty. That lets an operator repair or debug the service by hand.
func (s *source) locateForServing() {
	s.located = true
	if s.namesDataDir() || os.Getenv("NOTIFY_SOCKET") != "" { // systemd has applied the unit
		return
	}
	if as, ok := s.asService(); ok && as.storeMarker() != "" && as.localStore() == "" {
		*s = as
	}
}

// asService returns s with the unit's settings, if --conf is that of the installed service.
func (s *source) asService() (as source, ok bool) {
	v := findService()
	if v == nil || !isSameFile(s.Conf, v.conf) {
		return as, false
	}
	as = *s
	as.service, as.workDir = v, v.WorkingDirectory
	return as, true
}

// storeMarker returns a file that shows that the data directory has been used, or "".
func (s *source) storeMarker() string {
	if dir, ok := s.dataDir(); ok {
		return node.StoreMarker(dir)
	}
	return ""
}

// localStore returns dataDir if our working directory gives it another meaning than the broker's
// does, and if it has been used with that meaning. Otherwise it returns "".
func (s *source) localStore() string {
	here := *s
	here.workDir = ""
	dir, ok := here.dataDir()
	if !ok || filepath.IsAbs(dir) || isSameFile(".", s.workDir) || node.StoreMarker(dir) == "" {
		return ""
	}
	return dir
}

// namesDataDir reports whether the command line or the environment sets dataDir.
func (s *source) namesDataDir() bool {
	unset := config.Setting{Key: "dataDir", Value: "unset"}
	dir, _ := config.DataDir(config.Options{Base: []config.Setting{unset}, DataDir: s.DataDir, Set: s.Set, Environ: os.Environ()})
	return dir != unset.Value
}

// isDefault reports whether neither a flag nor a variable describes a broker.
func (s *source) isDefault() bool {
	describesBroker := func(variable string) bool {
		name, value, _ := strings.Cut(variable, "=")
		isLogin := name == apiclient.PasswordVariable || name == "ROCKETMQTT_DOCTOR_PASSWORD"
		return strings.HasPrefix(name, "ROCKETMQTT_") && value != "" && !isLogin
	}
	return s.Conf == "" && s.DataDir == "" && len(s.Set) == 0 && !slices.ContainsFunc(os.Environ(), describesBroker)
}

// defaultToService selects the installed service, if the command has no flags and there is no
// ./data. If it has to ignore a service that is in use, it says why.
func (s *source) defaultToService(stderr io.Writer) {
	v := findService()
	if v == nil || !s.isDefault() {
		return
	}
	var why string
	hasOwnData := node.StoreMarker(defaultDataDir) != "" && !isSameFile(".", v.WorkingDirectory)
	switch {
	case hasOwnData:
		why = fmt.Sprintf("%s exists; to use the service, pass --conf %s", absolute(defaultDataDir), v.conf)
	case v.isReadable():
		s.Conf = v.conf
		return
	default:
		why = v.describePrivacy() + "; to use the service, run this command with sudo"
	}
	if v.isInUse() {
		printError(stderr, fmt.Errorf("note: ignoring the installed service, because %s", why))
	}
}

// requireTarget is defaultToService for the commands that change a whole store. They never choose
// the service by themselves, but neither do they fill a new ./data while it is in use.
func (s *source) requireTarget(stderr io.Writer) error {
	v := findService()
	if v == nil || !s.isDefault() || isSameFile(".", v.WorkingDirectory) {
		return nil
	}
	if v.isInUse() && node.StoreMarker(defaultDataDir) == "" {
		return usageError("nothing was changed, because it is unclear which broker is meant\n"+
			"for the installed service, pass --conf %s; for a new directory here, pass --data-dir %s", v.conf, defaultDataDir)
	}
	printError(stderr, fmt.Errorf("note: using %s; to use the installed service, pass --conf %s", absolute(defaultDataDir), v.conf))
	return nil
}

// prepareDataDir lets the installed service use a data directory that root is about to fill. The
// new files get the owner of that directory.
func (s *source) prepareDataDir(dir string) error {
	v := s.service
	if v == nil {
		v = findService()
		if v == nil || !v.owns(dir) {
			return nil
		}
	}
	if err := createDirFor(v.User, absolute(dir)); err != nil {
		return fmt.Errorf("create %s for the service: %w", dir, err)
	}
	return nil
}

// isAnswering reports whether a node is running in a data directory.
func isAnswering(dir string) bool {
	c, err := net.Dial("unix", node.SocketPath(configWithDataDir(dir)))
	return err == nil && c.Close() == nil
}

// configWithDataDir returns a configuration that is only good for finding the node's socket.
func configWithDataDir(dir string) *config.Config {
	cfg := new(config.Config)
	cfg.Store.DataDir, cfg.Store.Persistence = dir, true
	return cfg
}

func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}

// absolute returns path unchanged if the working directory is unknown.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// printLocations names what a command has used, so that a wrong directory does not go unnoticed.
// cfg is nil for a remote node, and output is "-" if the command has written no file.
func printLocations(w io.Writer, cfg *config.Config, output string) {
	if cfg != nil && cfg.Store.Persistence {
		_, _ = fmt.Fprintf(w, "the data directory is %s\n", absolute(cfg.Store.DataDir))
	}
	if output != "-" {
		_, _ = fmt.Fprintf(w, "wrote %s\n", absolute(output))
	}
}
