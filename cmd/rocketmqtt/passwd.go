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
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// passwdRun is one run of the passwd command.
type passwdRun struct {
	*tools.Passwd
	env  tools.Env
	path string // File without symlinks, so that replacing the file keeps them
}

func runPasswd(args []string, env tools.Env) (code int) {
	parsed, code := tools.ParsePasswd(args, env)
	if parsed == nil {
		return code
	}
	p := &passwdRun{Passwd: parsed, env: env, path: parsed.File}
	if target, err := filepath.EvalSymlinks(p.File); err == nil {
		p.path = target
	}
	err := p.run()
	var theirs *passwdError
	if errors.As(err, &theirs) {
		// there is nowhere left to report a write error
		_, _ = fmt.Fprintln(env.Stderr, theirs.text)
		return theirs.code
	}
	return reportError(env.Stderr, err)
}

func (p *passwdRun) run() error {
	if err := p.checkArguments(); err != nil {
		return err
	}
	var password, hash string
	if !p.Delete && !p.Convert {
		var err error
		password, err = p.readPassword()
		if err != nil {
			return err
		}
		hash, err = p.hash(password)
		if err != nil {
			return err
		}
	}
	// lock after the prompt, so that typing does not block other commands
	unlock, err := lockForUpdate(p.path)
	if err != nil {
		return p.writeError(fmt.Errorf("lock %s: %w", p.File, err))
	}
	defer unlock()

	existing, err := p.readFile()
	if err != nil {
		return err
	}
	if hash != "" {
		hash = auth.ReuseHash(existing, p.User, password, hash)
	}
	old := existing
	if p.Create {
		old = nil
	}
	next, done, err := p.edit(old, hash)
	if err != nil {
		return err
	}
	if hash != "" && hasSameLines(existing, next) {
		done = "unchanged"
	} else if err := writePasswords(p.path, next); err != nil {
		return p.writeError(err)
	}

	p.warnIfInvalid(next)
	if !p.Mosquitto {
		_, err = fmt.Fprintf(p.env.Stdout, "%s: user %s %s\n", p.File, p.User, done)
	}
	if isForConsole := len(operator.RolesIn(old))+len(operator.RolesIn(next)) > 0; !isForConsole && !p.Convert {
		p.warnAboutStoredUser()
	}
	return err
}

// maxPasswordFile is the size of the largest password file that a broker loads.
const maxPasswordFile = 256 << 20

// readFile returns the text of the file as the broker reads it, because editing other bytes would
// damage the file, or miss the user. With -c, the file is only a source of a hash to reuse.
func (p *passwdRun) readFile() ([]byte, error) {
	if info, err := os.Stat(p.path); p.Create && (err != nil || !info.Mode().IsRegular()) {
		return nil, nil
	}
	b, err := textfile.Read(p.path, maxPasswordFile)
	if err == nil {
		b, err = textfile.Decode(p.File, b)
	}
	if err == nil {
		err = textfile.CheckLines(p.File, b)
	}
	if err != nil && (p.Create || (!p.Delete && errors.Is(err, fs.ErrNotExist))) {
		return nil, nil
	}
	return b, err
}

// hasSameLines reports whether two files differ at most in their line ends.
func hasSameLines(a, b []byte) bool {
	return slices.EqualFunc(slices.Collect(bytes.Lines(a)), slices.Collect(bytes.Lines(b)), func(x, y []byte) bool {
		return bytes.Equal(bytes.TrimRight(x, " \t\r\n"), bytes.TrimRight(y, " \t\r\n"))
	})
}

func (p *passwdRun) checkArguments() error {
	if p.Mosquitto {
		return p.checkLikeMosquitto()
	}
	if err := auth.CheckUserName(p.User); err != nil {
		return usageError("%w", err)
	}
	return nil
}

func (p *passwdRun) readPassword() (string, error) {
	switch {
	case p.Batch:
		return p.Password, nil
	case p.Mosquitto:
		return promptLikeMosquitto(os.Stdin, p.env.Stdout)
	}
	return readPassword(os.Stdin, p.env.Stderr)
}

func (p *passwdRun) hash(password string) (string, error) {
	switch {
	case p.SHA512:
		return auth.HashSHA512(password)
	case p.Scram:
		return auth.HashScram(password, p.Iterations)
	}
	return auth.HashPassword(password, p.Iterations)
}

// edit returns the new contents of the file, and what happened to the user.
func (p *passwdRun) edit(old []byte, hash string) (next []byte, done string, err error) {
	if p.Convert {
		next, err = p.hashPlainText(old)
		return next, "", err
	}
	if role := cmp.Or(p.Role, string(operator.RolesIn(old)[p.User])); role != "" && !p.Delete {
		hash += ":" + role
	}
	next, found := auth.SetPassword(old, p.User, hash)
	switch {
	case p.Delete && found:
		return next, "removed", nil
	case p.Delete && p.Mosquitto:
		return nil, "", &passwdError{exitFailed, fmt.Sprintf("Warning: User %s not found in password file.", p.User)}
	case p.Delete:
		return nil, "", fmt.Errorf("%s has no user %q", p.File, p.User)
	case found:
		return next, "changed", nil
	}
	return next, "added", nil
}

func (p *passwdRun) warnIfInvalid(file []byte) {
	_, err := auth.ParsePasswords(file)
	effect := "ignores the line"
	if len(operator.RolesIn(file)) > 0 {
		_, err = operator.ParseUsers(file)
		effect = "rejects the file"
	}
	if err != nil {
		printError(p.env.Stderr, fmt.Errorf("warning: %s: %w; the broker %s until this is fixed", p.File, err, effect))
	}
}

// writePasswords replaces the file, or writes to a device such as /dev/stdout.
func writePasswords(path string, b []byte) error {
	if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() {
		return replaceFile(path, b)
	}
	return os.WriteFile(path, b, 0o600)
}

// maxPasswordLength is the longest password that MQTT can carry, in bytes.
const maxPasswordLength = 65535

// readPassword reads a password. On a terminal, it prompts twice without echo. Otherwise it reads
// all input and strips the final newline. The input may repeat the password, as it must for
// mosquitto_passwd.
func readPassword(in *os.File, prompt io.Writer) (string, error) {
	if !term.IsTerminal(int(in.Fd())) {
		b, err := io.ReadAll(io.LimitReader(in, 2*(maxPasswordLength+3)))
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		password := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
		if first, second, _ := strings.Cut(password, "\n"); second != "" && strings.TrimSuffix(first, "\r") == second {
			password = second
		}
		return checkPassword(password)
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

// replaceFile sets the contents of a file, atomically if possible.
func replaceFile(path string, b []byte) error {
	err := replaceAtomically(path, b)
	if mustWriteInPlace(path, err) {
		return writeInPlace(path, bytes.NewReader(b))
	}
	return err
}

// replaceAtomically replaces a file, so that readers see either the old or the new contents. It
// preserves the mode and owner. For new files, see shareWithService.
func replaceAtomically(path string, b []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*") // mode 0600
	if err != nil {
		return err
	}
	err = writeReplacement(f, path, b)
	closed := f.Close()
	if err == nil {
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
