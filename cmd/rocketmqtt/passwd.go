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
	Iterations int    `default:"10000" help:"Number of hash iterations. More make both guessing and authentication slower. 101 is enough for devices with long random passwords."`
	Scram      bool   `help:"Also allow the user to authenticate with SCRAM-SHA-256 (MQTT 5). mosquitto cannot read such an entry."`
	Role       string `enum:",viewer,operator,publisher" default:"" help:"For a consoleUsers file: the user's role, which is viewer, operator or publisher. Default: keep the current role."`
	File       string `arg:"" help:"The password file. It is created if it does not exist."`
	User       string `arg:"" help:"The user name."`
}

// Help returns the text that is printed after the usage line.
func (*passwdCommand) Help() string {
	return "Prompts for the password, or reads it from standard input if that is not a terminal. " +
		"The file format is compatible with mosquitto_passwd in both directions."
}

func (p *passwdCommand) run(stdout, stderr io.Writer) (code int) {
	if err := auth.CheckUserName(p.User); err != nil {
		printError(stderr, err)
		return exitUsage
	}
	if err := p.change(stdout, stderr); err != nil {
		printError(stderr, err)
		return exitFailed
	}
	return exitOK
}

func (p *passwdCommand) change(stdout, stderr io.Writer) error {
	path := p.File
	// replace the target and keep the symlink
	if real, err := filepath.EvalSymlinks(path); err == nil {
		path = real
	}
	hash, done := "", "removed"
	if !p.Delete {
		password, err := readPassword(os.Stdin, stderr)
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
	// lock after the prompt, so that typing does not block other commands
	unlock, err := lockForUpdate(path)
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
		printError(stderr, fmt.Errorf("warning: %s: %w; the broker rejects the file until this is fixed", p.File, err))
	}
	_, err = fmt.Fprintf(stdout, "%s: user %s %s\n", p.File, p.User, done)
	return err
}

// maxPasswordLength is the longest password that MQTT can carry, in bytes.
const maxPasswordLength = 65535

// readPassword reads a password. On a terminal, it prompts twice without echo. Otherwise it reads
// all input and strips the final newline.
func readPassword(in *os.File, prompt io.Writer) (string, error) {
	if !term.IsTerminal(int(in.Fd())) {
		b, err := io.ReadAll(io.LimitReader(in, maxPasswordLength+3))
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		return checkPassword(strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r"))
	}
	var typed [2][]byte
	for i, text := range []string{"Password: ", "Repeat password: "} {
		_, _ = io.WriteString(prompt, text) // the password can be read even if the prompt fails
		b, err := readHidden(int(in.Fd()))
		_, _ = io.WriteString(prompt, "\n")
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		typed[i] = b
	}
	if !bytes.Equal(typed[0], typed[1]) {
		return "", errors.New("the passwords do not match; nothing was changed")
	}
	return checkPassword(string(typed[0]))
}

// readHidden reads a line from a terminal without echo. It restores the echo if the user presses
// Ctrl-C.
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
			_ = term.Restore(fd, before) // the process exits even if this fails
			os.Exit(exitFailed)
		}
	}()
	return term.ReadPassword(fd)
}

func checkPassword(p string) (string, error) {
	switch {
	case p == "":
		return "", errors.New("the password is empty; nothing was changed")
	case len(p) > maxPasswordLength:
		return "", fmt.Errorf("the password is longer than the %d bytes that MQTT can carry", maxPasswordLength)
	case strings.ContainsAny(p, "\r\n"):
		return "", errors.New("the password contains a line break; nothing was changed")
	}
	return p, nil
}

// replaceFile replaces a file atomically, so that readers see either the old or the new contents.
// It preserves the mode and owner. For new files, see shareWithService.
func replaceFile(path string, b []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return err
	}
	err = writeReplacement(f, path, b)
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

// writeReplacement gives f the owner and mode of the file at path, writes the new contents to f,
// and syncs it.
func writeReplacement(f *os.File, path string, b []byte) error {
	old, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := shareWithService(f); err != nil {
			return fmt.Errorf("make %s readable by the service: %w", path, err)
		}
	case err != nil:
		return err
	default:
		if err := keepOwner(f, old); err != nil {
			return fmt.Errorf("preserve the owner of %s: %w", path, err)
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
