package ctl

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// userNames is embedded in the commands that take any number of user names.
type userNames struct {
	Names []string `arg:"" optional:"" name:"name" sep:"none" help:"User names."`
	File  string   `short:"f" placeholder:"FILE" help:"Read the names from a file with one name per line, or from standard input with -."`
}

const maxNamesBytes = 256 << 20

// credentialLine matches a line of a password file, and the header of a table of passwords. Such
// lines are valid names, and would put their secrets into the list of users and the audit log.
var credentialLine = regexp.MustCompile(`(?i):(\$\w+|SCRAM-SHA-256)\$|[,;] *"?password(_hash)?"? *([,;:]|$)`)

// read returns the distinct names, of which there is at least one. It checks all of them, so that a
// bad name is found before the first batch is applied.
func (n *userNames) read(e *Env) (names []string, err error) {
	all, unit, fromFile := n.Names, "name", n.File != ""
	if fromFile == (len(all) > 0) {
		return nil, UsageError("specify either user names or --file")
	}
	if fromFile {
		all, err = n.readLines(e)
		if err != nil {
			return nil, err
		}
		unit = "line"
	}
	seen := map[string]bool{}
	for i, name := range all {
		switch err := admin.CheckUserName(name); {
		case seen[name], fromFile && strings.TrimSpace(name) == "":
		case fromFile && !utf8.ValidString(name):
			return nil, UsageError(fmt.Sprintf("line %d is not valid UTF-8\nsave the file as UTF-8", i+1))
		case err != nil:
			return nil, UsageError(fmt.Sprintf("%s %d: %v\nnothing was changed", unit, i+1, err))
		case fromFile && credentialLine.MatchString(name):
			return nil, UsageError(fmt.Sprintf("line %d: the file seems to hold passwords, and not only names\n"+
				"rocketmqtt users import reads such a file", i+1))
		case fromFile && name != strings.TrimSpace(name):
			return nil, UsageError(fmt.Sprintf("line %d begins or ends with a space\nremove it, or pass this name as an argument", i+1))
		case fromFile && textfile.CheckLine([]byte(name)) != nil:
			return nil, UsageError(fmt.Sprintf("line %d: %v", i+1, textfile.CheckLine([]byte(name))))
		case !fromFile && name == "-":
			return nil, UsageError("to read the names from standard input, use --file -")
		default:
			seen[name], names = true, append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, UsageError("the file has no names")
	}
	return names, nil
}

func (n *userNames) readLines(e *Env) (lines []string, err error) {
	var text []byte
	if n.File != "-" {
		text, err = textfile.Read(n.File, maxNamesBytes)
	} else {
		text, err = io.ReadAll(io.LimitReader(e.Stdin, maxNamesBytes+1))
		if len(text) > maxNamesBytes {
			err = fmt.Errorf("standard input is larger than the limit of %d bytes", maxNamesBytes)
		}
	}
	if err == nil {
		text, err = textfile.Decode(n.File, text)
	}
	if err != nil {
		return nil, err
	}
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n"), nil
}
