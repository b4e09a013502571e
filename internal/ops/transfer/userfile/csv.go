package userfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// csvRows reads CSV. encoding/csv does not fit: it has no limit for a row, does not end a line at a
// lone CR, and does not report whether a cell was quoted, which decides what its spaces mean.
type csvRows struct {
	lines     *lineReader
	separator string
	titles    []string // normalized
	columns   []field
	kind      int  // the index of the column "type", or -1
	byUserID  bool // the names are in the column "user_id"
	padded    bool // the header has spaces after its separators, so the rows have them too
	cells     []cell
}

type cell struct {
	text   string
	quoted bool
	padded bool // the cell is not quoted, and spaces around it were removed
}

func (c cell) isSet() bool { return c.text != "" }

func (c cell) isNull() bool { return !c.quoted && isNull(c.text) }

const noteBackslashes = `values with \\ were read as they are; if a database has doubled the backslashes, export the users as JSON`

var errAfterQuote = errors.New("text follows a closing quotation mark: quote the whole cell, and double the marks in it")

func isNameTitle(name string) bool {
	return fieldOf(name) == nameField || name == loginTitle || name == clientIDTitle
}

// findHeader returns a reader for the separator with which line is a header, or nil.
func findHeader(line, separators string, lines *lineReader) *csvRows {
	for separator := range strings.SplitSeq(separators, "") {
		for title := range strings.SplitSeq(line, separator) {
			if name := normalize(strings.Trim(title, `" `)); title != line && isNameTitle(name) {
				return &csvRows{lines: lines, separator: separator}
			}
		}
	}
	return nil
}

func (c *csvRows) readHeader(line string, ignore func(string)) error {
	at := position{line: c.lines.number}
	if err := c.split(line); errors.Is(err, errAfterQuote) {
		return invalid("%v: %v", at, err)
	} else if err != nil {
		return err
	}
	c.padded = strings.Contains(line, c.separator+" ")
	for _, title := range c.cells {
		c.titles = append(c.titles, normalize(title.text))
	}
	hasName := slices.ContainsFunc(c.titles, func(title string) bool { return fieldOf(title) == nameField })
	c.kind, c.byUserID = slices.Index(c.titles, kindTitle), slices.Contains(c.titles, userIDTitle)
	for i, title := range c.cells {
		f := fieldOf(title.text)
		if !hasName && c.titles[i] == loginTitle {
			f = nameField
		}
		if f == otherField {
			ignore(title.text)
		} else if slices.Contains(c.columns, f) {
			return invalid("%v: two columns hold the %v: rename one of them", at, f)
		}
		c.columns = append(c.columns, f)
	}
	if !slices.ContainsFunc(c.columns, field.isCredential) {
		return invalid("%v: the header has no column password or password_hash", at)
	}
	if !slices.Contains(c.columns, nameField) && slices.Contains(c.titles, clientIDTitle) {
		return invalid("%v: %v", at, errClientID)
	}
	return nil
}

func (c *csvRows) next() (row, error) {
	for {
		line, err := c.lines.next()
		if err != nil {
			return row{}, err
		}
		r := row{at: position{line: c.lines.number}}
		switch err := c.split(line); {
		case errors.Is(err, errAfterQuote):
			r.problem = err
		case err != nil:
			return row{}, err
		case !slices.ContainsFunc(c.cells, cell.isSet) || c.repeatsHeader() || isTableFrame(line):
			continue
		default:
			r.User, r.problem = c.user()
		}
		return r, nil
	}
}

// repeatsHeader reports whether the row is the header again, as in concatenated files. It must not
// become the user "username" with the password "password".
func (c *csvRows) repeatsHeader() bool {
	return slices.EqualFunc(c.cells, c.titles, func(title cell, first string) bool {
		again := normalize(title.text)
		return isNameTitle(again) == isNameTitle(first) && fieldOf(again) == fieldOf(first)
	})
}

func (c *csvRows) user() (User, error) {
	var values fields
	n := min(len(c.cells), len(c.columns))
	if slices.ContainsFunc(c.cells[n:], cell.isSet) {
		return User{}, fmt.Errorf("the row has more cells than the header: quote a value that contains %q", c.separator)
	}
	var kind, note string
	for i, f := range c.columns[:n] {
		value := c.cells[i]
		switch {
		case i == c.kind:
			kind = value.text
			continue
		case f == nameField && value.isNull():
			return User{}, errors.New("the user name is NULL: delete the row, or quote the name if it is meant")
		case f == otherField || value.isNull():
			continue
		case f != superuserField && mayBeEscaped(f, value.text):
			if c.isEscaped(value) {
				return User{}, fmt.Errorf("the %v seems to have the backslash escapes of mysql or COPY: export the users as JSON", f)
			}
			note = noteBackslashes
		}
		if err := c.checkCell(f, value); err != nil {
			return User{}, err
		}
		values[f] = value.text
	}
	u, err := values.user(kind)
	if c.byUserID {
		u.note = cmp.Or(u.note, noteUserID)
	}
	u.note = cmp.Or(note, u.note)
	switch {
	case u.AssumedSHA256 && slices.Contains(c.columns[n:], saltField):
		err = errors.New("the row ends before its salt")
	case fieldOf(u.Name) != otherField && fieldOf(u.Password) != otherField:
		err = errors.New("the row is a second, different header: import each file separately")
	}
	return u, err
}

// isEscaped reports whether a cell of the current row probably comes from a program that escapes
// backslashes. Such programs write tabs and no quotation marks by default, and \N for NULL.
func (c *csvRows) isEscaped(value cell) bool {
	return (c.separator == "\t" && !value.quoted) || slices.Contains(c.cells, cell{text: `\N`})
}

var (
	roundedNumber = regexp.MustCompile(`^-?\d([.,]\d+)?[Ee][+-]\d{2,3}$`)
	formulaError  = regexp.MustCompile(`^(#(NAME\?|VALUE!|REF!|NUM!|DIV/0!|N/A|ERROR!)|Err:5\d\d)$`)
)

// checkCell refuses a value that is probably not what the device sends.
func (c *csvRows) checkCell(f field, value cell) error {
	const remedy = "load the original data again, with the column formatted as text"
	switch {
	case roundedNumber.MatchString(value.text):
		return fmt.Errorf("a spreadsheet has rounded the %v to scientific notation: %s", f, remedy)
	case formulaError.MatchString(value.text):
		return fmt.Errorf("a spreadsheet has replaced the %v with a formula error: %s", f, remedy)
	case strings.HasPrefix(value.text, `="`) && strings.HasSuffix(value.text, `"`):
		return fmt.Errorf("the %v is a formula: open the file in a spreadsheet, and save it as CSV", f)
	case strings.Contains(value.text, "\n"):
		return fmt.Errorf("the %v contains a line break, or its closing quotation mark is missing", f)
	// EMQX removes such spaces, but a spreadsheet means them.
	case value.padded && value.isSet() && !c.padded && (f == passwordField || f == plainField):
		return errors.New("the password begins or ends with a space: remove the space, or quote the password")
	}
	return nil
}

// split sets c.cells to the row that begins with the given line.
func (c *csvRows) split(rest string) (err error) {
	c.cells = c.cells[:0]
	at, size := position{line: c.lines.number}, len(rest)
	nextLine := func() (string, error) {
		line, err := c.lines.next()
		size += len(line) + 1
		if size > maxRow || errors.Is(err, io.EOF) {
			err = invalid("%v: a quotation mark is not closed", at)
		}
		return line, err
	}
	for more := true; more; {
		var quoted, bare string
		inside, isQuoted := strings.CutPrefix(strings.TrimLeft(rest, " "), `"`)
		if isQuoted {
			quoted, rest, err = unquote(inside, nextLine)
			if err != nil {
				return err
			}
		}
		bare, rest, more = strings.Cut(rest, c.separator)
		trimmed := strings.TrimSpace(bare)
		if isQuoted && trimmed != "" {
			return errAfterQuote
		}
		c.cells = append(c.cells, cell{text: quoted + trimmed, quoted: isQuoted, padded: !isQuoted && trimmed != bare})
	}
	return nil
}

// unquote reads a cell from after its opening quotation mark, and returns the rest of the line.
func unquote(line string, nextLine func() (string, error)) (text, rest string, err error) {
	var b strings.Builder
	for err == nil {
		part, after, found := strings.Cut(line, `"`)
		b.WriteString(part)
		switch {
		case !found:
			b.WriteByte('\n')
			line, err = nextLine()
		case strings.HasPrefix(after, `"`):
			b.WriteByte('"')
			line = after[1:]
		default:
			return b.String(), after, nil
		}
	}
	return "", "", err
}
