package userfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// jsonRows reads an array of objects, or objects that follow each other as in JSON Lines.
type jsonRows struct {
	in      io.Reader
	decoder *json.Decoder
	inArray bool // the array of users has not been closed yet
	ignore  func(string)
	entries int32
	room    int         // how many more bytes the decoder may read for this entry
	lines   lineCounter // in all that the decoder has read

	passwordsAreHashes bool // the field "password" never holds plaintext
}

func newJSONRows(in io.Reader, isArray bool, ignore func(string)) *jsonRows {
	j := &jsonRows{in: in, inArray: isArray, ignore: ignore, room: maxRow}
	j.decoder = json.NewDecoder(j)
	j.decoder.UseNumber() // no number is too large to be skipped
	if isArray {
		_, _ = j.decoder.Token() // the caller has seen the bracket
	}
	return j
}

// lineCounter counts the line feeds that are written to it.
type lineCounter int32

// Write implements io.Writer.
func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// Read feeds the decoder, which would otherwise buffer a value of any size.
func (j *jsonRows) Read(p []byte) (int, error) {
	if j.room <= 0 {
		return 0, invalid("entry %d is longer than %d bytes: want an array with one object for each user", j.entries, maxRow)
	}
	const maxAhead = 4 << 10 // position scans this much for every entry
	n, err := j.in.Read(p[:min(len(p), maxAhead)])
	j.room -= n
	_, _ = j.lines.Write(p[:n])

	// The decoder would report an array that ends early as a syntax error, but it passes on the
	// reader's own errors.
	if j.inArray && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// position returns the position of the value that was decoded last.
func (j *jsonRows) position(value []byte) position {
	var after lineCounter
	_, _ = after.Write(value)
	_, _ = io.Copy(&after, j.decoder.Buffered())
	return position{line: int32(j.lines-after) + 1, entry: j.entries}
}

func (j *jsonRows) next() (row, error) {
	j.entries, j.room = j.entries+1, maxRow
	if !j.decoder.More() {
		return row{}, j.readEnd()
	}
	return j.readEntry(j.user)
}

func (j *jsonRows) readEntry(read func(entry []byte) (User, error)) (row, error) {
	var value json.RawMessage
	if err := j.decoder.Decode(&value); err != nil {
		return row{}, j.explain(err)
	}
	r := row{at: j.position(value)}
	r.User, r.problem = read(value)
	return r, nil
}

// readEnd returns io.EOF if the file ends properly.
func (j *jsonRows) readEnd() error {
	if j.inArray {
		if _, err := j.decoder.Token(); err != nil {
			return j.explain(err)
		}
		j.inArray = false
	}
	_, err := j.decoder.Token()
	switch {
	case err == nil:
		return invalid("line %d: more data follows the end of the JSON", j.position(nil).line)
	case errors.Is(err, io.EOF):
		return err
	}
	return j.explain(err)
}

// explain replaces the decoder's errors, which quote the input.
func (j *jsonRows) explain(err error) error {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return invalid("the JSON is truncated at entry %d", j.entries)
	case errors.As(err, new(*json.SyntaxError)):
		return invalid("entry %d is not valid JSON, on or after line %d: look for a comment, a comma too many or too few, "+
			"an invisible character, or text without double quotes", j.entries, j.position(nil).line)
	}
	return err
}

func (j *jsonRows) user(entry []byte) (User, error) {
	var object map[string]json.RawMessage
	if json.Unmarshal(entry, &object) != nil {
		return User{}, errors.New("want an object")
	}
	if isDashboardUser(object) {
		return User{}, errDashboardUser
	}
	keys := slices.Sorted(maps.Keys(object))
	hasName := slices.ContainsFunc(keys, func(key string) bool { return fieldOf(key) == nameField })

	var values fields
	var kind, note string
	for _, key := range keys {
		f, title, text := fieldOf(key), normalize(key), string(object[key])
		switch {
		case title == loginTitle && !hasName:
			f = nameField
		case title == clientIDTitle && !hasName && object[loginTitle] == nil:
			return User{}, errClientID
		case title == kindTitle:
			kind = strings.Trim(text, `"`)
		case title == userIDTitle:
			note = noteUserID
		case f == passwordField && j.passwordsAreHashes:
			f = hashField
		}
		switch {
		case f == otherField:
			j.ignore(key)
			continue
		case text == "null":
			continue
		case text[0] == '"':
			_ = json.Unmarshal(object[key], &text) // it is a valid string
		case f != superuserField && !isInteger(text), text[0] == '{':
			text = fromExtendedJSON(object[key])
			if text == "" {
				return User{}, fmt.Errorf("the %v must be a string", f)
			}
		}
		if values[f] != "" && values[f] != text {
			return User{}, fmt.Errorf("two fields hold the %v: remove one of them", f)
		}
		values[f] = text
	}
	if values == (fields{}) {
		return User{}, errors.New("the object has no username or user_id: want an array with one object for each user")
	}
	u, err := values.user(kind)
	u.note = cmp.Or(u.note, note)
	return u, err
}

func isInteger(text string) bool { return strings.Trim(text, "0123456789") == "" }
