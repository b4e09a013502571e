package termtext

import (
	"regexp"
	"runtime"
	"strings"
)

// literalInShells holds the characters that no shell treats specially.
const literalInShells = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+./:"

// ShellWord quotes s if this system's shell would not otherwise take it as one literal word.
func ShellWord(s string) string {
	if runtime.GOOS == "windows" {
		return windowsWord(s)
	}
	return POSIXWord(s)
}

// POSIXWord is ShellWord for a POSIX shell.
func POSIXWord(s string) string {
	if s != "" && strings.Trim(s, literalInShells+"@,") == "" {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// escapingBackslashes matches the backslashes that would escape a double quote on Windows.
var escapingBackslashes = regexp.MustCompile(`(\\+)("|$)`)

// windowsWord uses double quotes, the only ones that cmd.exe knows. No quoting keeps both cmd.exe
// and PowerShell from expanding variables.
func windowsWord(s string) string {
	if s != "" && strings.Trim(s, literalInShells+`\`) == "" {
		return s
	}
	s = escapingBackslashes.ReplaceAllString(s, "$1$1$2")
	return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
}
