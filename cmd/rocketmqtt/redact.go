package main

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// attachPasswords merges a password flag and its value into one argument if the password begins
// with a dash. The parser would otherwise treat the password as a flag and print it in an error.
func attachPasswords(args []string) (out []string) {
	for i := 0; i < len(args); i++ {
		if (args[i] == "-P" || args[i] == "--password") && i+1 < len(args) && strings.HasPrefix(args[i+1], "-") {
			i++
			out = append(out, "--password="+args[i])
		} else {
			out = append(out, args[i])
		}
	}
	return out
}

var quotedValue = regexp.MustCompile(`(but got|perhaps try) .*`)

// redactUsageError removes text that may be a secret from a parser error. This covers a password
// passed to -p instead of -P, an unquoted password that contains a space, and a password passed as
// a third argument to passwd.
func redactUsageError(err error, args []string) string {
	text := err.Error()
	if extra, found := strings.CutPrefix(text, "unexpected argument "); found {
		word, _, _ := strings.Cut(extra, ", did you mean")
		// a misspelled command
		if len(args) > 0 && word == args[0] && !strings.Contains(word, "=") {
			return text
		}
		if i := slices.Index(args, word); i >= 0 {
			return "unexpected argument " + strconv.Itoa(i+1) + ", which is not shown because it may be a secret"
		}
		return "unexpected argument, which is not shown because it may be a secret"
	}
	for _, flag := range []string{"--port:", "--password:", "--ask-password:", "--set:", "--url:"} {
		if strings.HasPrefix(text, flag) {
			return quotedValue.ReplaceAllString(text, "but got something else")
		}
	}
	return text
}
