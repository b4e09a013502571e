package userfile

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
)

// nameSeparators lacks the import's |, because names such as Signature|key|instance are common.
const nameSeparators = ",;\t"

var (
	errPasswords = errors.New("it seems to hold passwords, and not only names: rocketmqtt users import reads such a file")
	errColumns   = errors.New("the row has several cells: add a header in which one column is called username, " +
		"quote a name that contains a comma or a semicolon, or use rocketmqtt users import if the rows have passwords")

	// credentialLine matches a line of a password file, and the header of a table of passwords.
	credentialLine = regexp.MustCompile(`(?i):\s*(\$\w+|SCRAM-SHA-256|PBKDF2)\$|` +
		`[,;|\t] *"?(plain[_ ]?)?(passwor[dt]|passwd|pwd)([_ ]?hash)?"? *([,;|\t:]|$)`)
	// subject matches a certificate's subject, such as CN=a,O=b, which is one name.
	subject = regexp.MustCompile(`^([\w.]+ ?=[^=,;](\\.|[^,;])*([,;] *|$))+$`)

	// otherNameTitles can title the names if no column has one of the import's titles.
	otherNameTitles = []string{loginTitle, clientIDTitle, "name", "user", "device", "deviceid", "devicename", "serialnumber"}
)

// Names is the content of a file that has user names without passwords.
type Names struct {
	List   []string // in the order of the file, with any duplicates
	Column string   // the title of their column, if the file has a header
}

// ReadNames reads CSV with a header, or a list with one name per line. Almost any line is a valid
// name too, so a line of a list is taken literally if exists reports a user with that name. It is
// called only for the lines that would otherwise be changed, skipped or refused.
func ReadNames(in io.Reader, exists func(name string) bool) (*Names, error) {
	raw := bufio.NewReader(in)
	start, err := peek(raw)
	if err != nil {
		return nil, err
	}
	// The import also recognizes text by its first word, but here that word may be a name.
	if other := describeOtherFile(start); other != "" && bytes.IndexByte(start, 0) >= 0 {
		return nil, invalid("it is %s", other)
	}

	r := &namesReader{csvRows: csvRows{lines: newLineReader(toUTF8(raw, start))}, exists: exists, separators: nameSeparators}
	for len(r.List) <= users.MaxUsers {
		line, err := r.lines.next()
		if errors.Is(err, io.EOF) {
			return &r.Names, r.checkShape()
		} else if err != nil {
			return nil, err
		}

		at := position{line: r.lines.number}
		if err := r.read(line); errors.Is(err, ErrInvalid) {
			return nil, err
		} else if err != nil {
			return nil, invalid("%v: %v", at, err)
		}
	}
	return nil, invalid("it has more than %d rows, which is the limit for users", users.MaxUsers)
}

type namesReader struct {
	Names
	csvRows
	exists     func(string) bool
	separators string
	header     string
	index      int // of Column
	width      int // of the header

	wide         int   // the lines of a list that contain a separator
	firstUnknown int32 // the first of those lines that is not an existing user, or 0
}

func (r *namesReader) read(line string) (err error) {
	var name string
	switch isFirst := len(r.List) == 0 && r.Column == ""; {
	case strings.TrimSpace(line) == "", line == r.header: // concatenated files repeat their header
	case r.width > 1:
		name, err = r.fromRow(line)
	case isFirst && separatorLine.MatchString(line):
		r.separators = separatorLine.FindStringSubmatch(line)[1]
	case isFirst && r.findColumn(line):
		if credentialLine.MatchString(line) || slices.ContainsFunc(r.cells, func(c cell) bool { return fieldOf(c.text).isCredential() }) {
			return errPasswords
		}
	default:
		name, err = r.fromLine(line)
		if (err != nil || name != line) && r.exists(line) {
			name, err = line, nil
		}
	}

	if name != "" {
		r.List = append(r.List, name)
	}
	return err
}

// findColumn reports whether line is a header with exactly one column of names, and selects it.
func (r *namesReader) findColumn(line string) bool {
	if line == "user" || line == "device" { // more likely a name than a title
		return false
	}
	for separator := range strings.SplitSeq(r.separators, "") {
		// This is only an attempt, so an open quotation mark must not consume the next lines.
		header := csvRows{lines: newLineReader(strings.NewReader("")), separator: separator}
		if header.split(line) != nil {
			continue
		}

		var found, others []int
		for i, title := range header.cells {
			if fieldOf(title.text) == nameField {
				found = append(found, i)
			} else if slices.Contains(otherNameTitles, normalize(title.text)) {
				others = append(others, i)
			}
		}
		if len(found) == 0 {
			found = others
		}
		if len(found) == 1 && !r.exists(line) {
			r.separator, r.cells, r.index = separator, header.cells, found[0]
			r.header, r.Column, r.width = line, r.cells[r.index].text, len(r.cells)
			return true
		}
	}
	return false
}

// fromRow returns the name in a row below a header, or "" if the row is to be skipped.
func (r *namesReader) fromRow(line string) (string, error) {
	if err := r.split(line); err != nil || !slices.ContainsFunc(r.cells, cell.isSet) {
		return "", err
	}
	switch {
	case slices.ContainsFunc(r.cells[min(r.width, len(r.cells)):], cell.isSet):
		return "", errors.New("the row has more cells than the header: quote a value that contains the separator")
	case r.index >= len(r.cells) || !r.cells[r.index].isSet() || r.cells[r.index].isNull():
		return "", errors.New("the user name is missing")
	}
	return r.cells[r.index].text, r.checkName(r.cells[r.index].text)
}

// fromLine returns the name in a line of a list, or "" if it has only empty cells.
func (r *namesReader) fromLine(line string) (string, error) {
	name := strings.TrimSpace(strings.TrimRight(line, r.separators+" "))
	switch {
	case name == "":
		return "", nil
	case credentialLine.MatchString(name):
		return "", errPasswords
	case name == "{" || jsonStart.MatchString(name):
		return "", errors.New("this is JSON: list one name per line, or use rocketmqtt users import if it has passwords")
	case strings.HasPrefix(name, "USER  ") && strings.Contains(name, "  CHANGED  "):
		return "", errors.New("this is the table of users list: pass only its first column")
	case strings.Contains(name, "\t"):
		return "", errColumns
	case name[0] == '"':
		text, rest, err := unquote(name[1:], func() (string, error) { return "", errors.New("a quotation mark is not closed") })
		if err != nil || rest != "" {
			return "", cmp.Or(err, errColumns)
		}
		if text == "" {
			return "", nil
		}
		name = text
	case subject.MatchString(name):
	case strings.ContainsAny(line, r.separators):
		r.wide++
		if r.firstUnknown == 0 && strings.ContainsAny(name, r.separators) && !r.exists(line) {
			r.firstUnknown = r.lines.number
		}
	}
	return name, r.checkName(name)
}

func (r *namesReader) checkName(name string) error {
	if strings.ContainsRune(name, utf8.RuneError) {
		return errors.New("the user name is not valid UTF-8: save the file as UTF-8")
	}
	return cmp.Or(r.checkCell(nameField, cell{text: name}), (&users.Change{Name: name}).Validate())
}

// checkShape refuses a list that is really a table, whose other cells may be passwords. As names,
// they would reach the log. A few lines with a separator are just unusual names.
func (r *namesReader) checkShape() error {
	if r.firstUnknown > 0 && 2*r.wide >= len(r.List) {
		return invalid("line %d: %v", r.firstUnknown, errColumns)
	}
	return nil
}
