//go:build unix

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// account is a user that the process can switch to.
type account struct {
	uid, gid int
	groups   []int
}

// dropRoot switches permanently to the account in runAsUser, if the process runs as root. It first
// tries the account out, and calls load to check that the account can read the configured files.
//
// An account that fails the trial is an error, unless runAsUser is auto. Nobody has chosen the
// account in that case, so the process stays root and dropRoot returns a warning.
//
// With createsDataDir, root first creates the data directory for the account.
func dropRoot(cfg *config.Config, createsDataDir bool, load func() error) (warning string, err error) {
	name, auto := cfg.Process.User, cfg.Process.User == config.UserAuto
	if os.Geteuid() != 0 || name == "" {
		return "", nil
	}
	if auto {
		name = "mosquitto"
		if _, err := user.Lookup(name); err != nil {
			name = "nobody"
		}
	}
	to, unusable := findAccount(name)
	if unusable == nil && to.uid == 0 {
		return "", nil
	}
	if unusable == nil {
		// The trial reports a directory that cannot be created.
		isCreated := createsDataDir && to.createNewDir(cfg.Store.DataDir) == nil
		unusable, err = to.try(func() error { return cmp.Or(checkWritable(cfg), checkPorts(cfg), load()) })
		if unusable != nil && isCreated {
			_ = os.Remove(cfg.Store.DataDir) // root must not work in another user's directory
		}
		if err != nil {
			return "", fmt.Errorf("runAsUser: stop acting as %s: %w", name, err)
		}
	}
	switch {
	case unusable != nil && auto:
		return fmt.Sprintf("running as root, because the user %s cannot run this configuration: %v", name, unusable), nil
	case unusable != nil:
		return "", fmt.Errorf("runAsUser: the user %s cannot run this configuration: %w", name, unusable)
	}
	if err := cmp.Or(syscall.Setgroups(to.groups), syscall.Setgid(to.gid), syscall.Setuid(to.uid)); err != nil {
		return "", fmt.Errorf("runAsUser: switch to %s: %w", name, err)
	}
	return "", nil
}

func findAccount(name string) (*account, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	ids, _ := u.GroupIds() // on error, the primary group is enough
	var numbers []int
	for _, id := range append([]string{u.Uid, u.Gid}, ids...) {
		n, err := strconv.Atoi(id)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return &account{uid: numbers[0], gid: numbers[1], groups: numbers[1:]}, nil
}

// createNewDir creates a directory that belongs to the account. Its missing parents belong to root.
func (a *account) createNewDir(dir string) error {
	err := cmp.Or(os.MkdirAll(filepath.Dir(dir), 0o755), os.Mkdir(dir, 0o750)) //nolint:gosec // the account has to enter the parents
	if err != nil {
		return err
	}
	return os.Lchown(dir, a.uid, a.gid)
}

// try runs check with the account's permissions, and returns its result. The second error means
// that the process could not return to root.
func (a *account) try(check func() error) (result, err error) {
	gid := os.Getegid()
	groups, result := os.Getgroups()
	if result == nil {
		result = syscall.Setgroups(a.groups)
	}
	if result != nil { // some containers do not allow switching at all
		return result, nil
	}
	result = cmp.Or(syscall.Setegid(a.gid), syscall.Seteuid(a.uid))
	if result == nil {
		result = check()
	}
	return result, cmp.Or(syscall.Seteuid(0), syscall.Setegid(gid), syscall.Setgroups(groups))
}

// checkWritable returns an error if the process could not write the broker's files.
func checkWritable(cfg *config.Config) error {
	var paths []string
	// The broker can run without these files, so they count only if staying root would help.
	for _, path := range []string{cfg.Log.File, cfg.Process.PIDFile} {
		if _, err := os.Stat(filepath.Dir(path)); path != "" && cfg.Process.User == config.UserAuto && !errors.Is(err, fs.ErrNotExist) {
			paths = append(paths, path)
		}
	}
	if cfg.Store.Persistence {
		paths = append(paths, fsutil.Abs(cfg.Store.DataDir))
	}
	for _, l := range cfg.AllListeners() {
		if l.Socket != "" {
			paths = append(paths, filepath.Dir(l.Socket))
		}
	}
	for _, path := range paths {
		if err := canWrite(path); err != nil {
			return fmt.Errorf("%w; change the owner with chown -R", err)
		}
	}
	return nil
}

// canWrite checks a file or a directory. If there is none at path, it checks the parent directory.
func canWrite(path string) error {
	info, err := os.Stat(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		return canWrite(parent)
	}
	var f *os.File
	switch {
	case err != nil:
	case info.IsDir():
		f, err = os.CreateTemp(path, ".rocketmqtt-")
		if err == nil {
			err = errors.Join(f.Close(), os.Remove(f.Name()))
		}
	case info.Mode().IsRegular(): // opening a pipe could block
		f, err = os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil { //nolint:gosec // the operator chose the path
			err = f.Close()
		}
	}
	if err != nil {
		return &fs.PathError{Op: "cannot write to", Path: path, Err: cmp.Or(errors.Unwrap(err), err)}
	}
	return nil
}

// checkPorts returns an error if a listener has a port that only root may open. Whether that is so
// depends on the system, so checkPorts binds a socket, but does not listen on it.
func checkPorts(cfg *config.Config) error {
	const firstUnprivileged = 1024
	for _, l := range cfg.AllListeners() {
		if l.Port <= 0 || l.Port >= firstUnprivileged {
			continue
		}
		fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		if err != nil {
			continue
		}
		err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: int(l.Port)})
		_ = syscall.Close(fd)
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("only root may open port %s", l.Port)
		}
	}
	return nil
}
