package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/tools"
)

// passwdError is an error with the exit status and the text of mosquitto_passwd.
type passwdError struct {
	code int
	text string
}

// Error implements error.
func (e *passwdError) Error() string { return e.text }

func passwdFailure(format string, args ...any) error {
	return &passwdError{exitFailed, "Error: " + fmt.Sprintf(format, args...)}
}

// checkLikeMosquitto makes the checks that mosquitto_passwd makes before it asks for a password.
func (p *passwdRun) checkLikeMosquitto() error {
	switch {
	case strings.ContainsFunc(p.User, unicode.IsControl):
		return passwdFailure("Username must not contain control characters.")
	case strings.Contains(p.User, ":"):
		return passwdFailure("Username must not contain the ':' character.")
	case len(p.Password) > maxPasswordLength:
		return passwdFailure("Password must be less than 65536 characters long.")
	}
	if err := auth.CheckUserName(p.User); err != nil && !p.Convert {
		return err
	}
	if _, err := os.Stat(p.path); err != nil && !p.Create {
		return passwdFailure("Unable to open password file %s. %s.", p.path, tools.Strerror(err))
	}
	return nil
}

func (p *passwdRun) writeError(err error) error {
	if p.Mosquitto {
		return passwdFailure("Unable to open file %s for writing. %s.", p.path, tools.Strerror(err))
	}
	return err
}

// promptLikeMosquitto asks for the password twice on standard output, even if the input is not a
// terminal.
func promptLikeMosquitto(in *os.File, out io.Writer) (string, error) {
	lines := bufio.NewReader(io.LimitReader(in, 2*(maxPasswordLength+3)))
	var typed [2]string
	for i, prompt := range []string{"Password: ", "Reenter password: "} {
		_, _ = io.WriteString(out, prompt) // the password can be read even if the prompt fails
		var line []byte                    // empty after a read error
		if fd := int(in.Fd()); term.IsTerminal(fd) {
			line, _ = readHidden(fd)
		} else {
			line, _ = lines.ReadBytes('\n')
		}
		typed[i] = strings.TrimRight(string(line), "\r\n")
		if typed[i] == "" {
			return "", passwdFailure("Empty password.")
		}
		_, _ = io.WriteString(out, "\n")
	}
	if typed[0] != typed[1] {
		return "", &passwdError{exitUsage, "Error: Passwords do not match."}
	}
	return checkPassword(typed[0])
}

// hashPlainText handles -U. Unlike mosquitto_passwd, it keeps the lines that are already hashed,
// because hashing them again would lock their users out. It refuses other hashes, because anyone
// who has seen such a hash could then use it as the password.
func (p *passwdRun) hashPlainText(old []byte) (next []byte, err error) {
	number := 0
	for line := range bytes.Lines(old) {
		number++
		user, password, _ := strings.Cut(string(line), ":")
		user, password = strings.TrimSpace(user), strings.TrimSpace(password)
		switch {
		case len(bytes.TrimSpace(line)) == 0, line[0] == '#', isHashed(password):
			next = append(next, line...)
			continue
		case user == "" || password == "":
			return nil, passwdFailure("Corrupt password file at line %d.", number)
		case auth.LooksHashed(password):
			return nil, passwdFailure("Line %d looks like an unsupported or damaged hash, so the file was not changed. "+
				"Set that user's password with rocketmqtt passwd FILE USER, or delete the line.", number)
		}
		hash, err := p.hash(password)
		if err != nil {
			return nil, err
		}
		next = fmt.Appendf(next, "%s:%s\n", user, hash)
	}
	return next, nil
}

// isHashed reports whether the text after a user name is a hash, which a role may follow.
func isHashed(text string) bool {
	withoutRole := text[:max(strings.LastIndex(text, ":"), 0)]
	_, plain := auth.ParsePasswords([]byte("user:" + text))
	_, withRole := auth.ParsePasswords([]byte("user:" + withoutRole))
	return plain == nil || withRole == nil
}
