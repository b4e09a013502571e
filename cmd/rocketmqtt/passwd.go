package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

type passwdCommand struct {
	Delete     bool   `help:"Remove the user."`
	Iterations int    `default:"10000" help:"What each guess costs, and each login. 101 will do for long random passwords of many devices."`
	Scram      bool   `help:"The user may log in by SCRAM-SHA-256 (MQTT 5) too. mosquitto does not read such a line."`
	Role       string `enum:",viewer,operator,publisher" default:"" help:"For the file of consoleUsers: what the user may do in the console, viewer, operator or publisher. Without it the user keeps his role."`
	File       string `arg:"" help:"The password file; it is made when it is not there."`
	User       string `arg:"" help:"The user name."`
}

// Help is printed behind the usage.
func (*passwdCommand) Help() string {
	return "The password is asked for, or read from standard input when that is no terminal. Files of mosquitto_passwd are understood, and it understands these."
}

func (p *passwdCommand) run(stdout, stderr io.Writer) (code int) {
	if err := auth.CheckUserName(p.User); err != nil {
		complain(stderr, err)
		return exitUsage
	}
	if err := p.change(stdout, stderr); err != nil {
		complain(stderr, err)
		return exitFailed
	}
	return exitStopped
}

func (p *passwdCommand) change(stdout, stderr io.Writer) error {
	path := p.File
	if real, err := filepath.EvalSymlinks(path); err == nil { // the link stays
		path = real
	}
	hash, done := "", "removed"
	if !p.Delete {
		password, err := askPassword(os.Stdin, stderr)
		if err != nil {
			return err
		}
		makeHash := auth.HashPassword
		if p.Scram {
			makeHash = auth.HashScram
		}
		if hash, err = makeHash(password, p.Iterations); err != nil {
			return err
		}
		done = "added"
	}
	unlock, err := lockForUpdate(path) // only now, so that nobody waits for a person who is typing
	if err != nil {
		return fmt.Errorf("lock %s: %w", p.File, err)
	}
	defer unlock()
	old, err := os.ReadFile(path)
	if err != nil && (p.Delete || !errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	if role := cmp.Or(p.Role, string(operator.RolesIn(old)[p.User])); role != "" && !p.Delete {
		hash += ":" + role
	}
	next, found := auth.SetPassword(old, p.User, hash)
	switch {
	case !found && p.Delete:
		return fmt.Errorf("%s has no user %q", p.File, p.User)
	case found && !p.Delete:
		done = "changed"
	}
	if err := replaceFile(path, next); err != nil {
		return err
	}
	_, err = auth.ParsePasswords(next)
	if len(operator.RolesIn(next)) > 0 {
		_, err = operator.ParseUsers(next)
	}
	if err != nil {
		complain(stderr, fmt.Errorf("warning: %s: %w; brokers refuse the file until that is corrected", p.File, err))
	}
	_, err = fmt.Fprintf(stdout, "%s: user %s %s\n", p.File, p.User, done)
	return err
}

// mostPassword is what MQTT can carry, in bytes.
const mostPassword = 65535

// askPassword reads a password: from a terminal twice and without echo, else all that comes, without the end of its line.
func askPassword(in *os.File, prompt io.Writer) (string, error) {
	if !term.IsTerminal(int(in.Fd())) {
		b, err := io.ReadAll(io.LimitReader(in, mostPassword+3))
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		return checkPassword(strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r"))
	}
	var typed [2][]byte
	for i, text := range []string{"Password: ", "Again: "} {
		_, _ = io.WriteString(prompt, text) // who does not see it is still asked
		b, err := readHidden(int(in.Fd()))
		_, _ = io.WriteString(prompt, "\n")
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		typed[i] = b
	}
	if !bytes.Equal(typed[0], typed[1]) {
		return "", errors.New("the passwords differ; nothing is changed")
	}
	return checkPassword(string(typed[0]))
}

// readHidden reads a line from a terminal without echo. Who gives up with Ctrl-C has the echo back.
func readHidden(fd int) ([]byte, error) {
	before, err := term.GetState(fd)
	if err != nil {
		return nil, err
	}
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, os.Interrupt)
	defer signal.Stop(signals)
	defer close(done)
	go func() {
		select {
		case <-done:
		case <-signals:
			_ = term.Restore(fd, before) // the process ends either way
			os.Exit(exitFailed)
		}
	}()
	return term.ReadPassword(fd)
}

func checkPassword(p string) (string, error) {
	switch {
	case p == "":
		return "", errors.New("the password is empty; nothing is changed")
	case len(p) > mostPassword:
		return "", fmt.Errorf("the password is longer than the %d bytes that MQTT can carry", mostPassword)
	case strings.ContainsAny(p, "\r\n"):
		return "", errors.New("the password has more than one line; nothing is changed")
	}
	return p, nil
}

// replaceFile writes a file so that whoever reads it has it old or new, never in part. Mode and
// owner stay; for a new file see shareWithService.
func replaceFile(path string, b []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return err
	}
	err = fill(f, path, b)
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// fill writes b to f, which is to take the place of path.
func fill(f *os.File, path string, b []byte) error {
	old, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := shareWithService(f); err != nil {
			return fmt.Errorf("let the service read %s: %w", path, err)
		}
	case err != nil:
		return err
	default:
		if err := keepOwner(f, old); err != nil {
			return fmt.Errorf("keep the owner of %s: %w", path, err)
		}
		if err := f.Chmod(old.Mode().Perm()); err != nil {
			return err
		}
	}
	if _, err := f.Write(b); err != nil {
		return err
	}
	return f.Sync()
}
