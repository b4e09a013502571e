package userfile

import (
	"encoding/json"
	"io"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
)

// maxDepth limits the memory that the decoder needs for a value that is skipped.
const maxDepth = 100

// listRows reads the users in a larger JSON document: an object in which some fields are lists of
// users. It skips the other fields without keeping them in memory.
type listRows struct {
	*jsonRows
	lists []string
	read  func(entry []byte) (User, error)
	depth int
}

func (l *listRows) next() (row, error) {
	for {
		l.room = maxRow
		if l.inArray && l.decoder.More() {
			l.entries++
			return l.readEntry(l.read)
		}
		l.inArray = false
		if err := l.advance(); err != nil {
			return row{}, err
		}
	}
}

// advance reads up to the first entry of the next list of users, or to the end of the file.
func (l *listRows) advance() error {
	var previous json.Token
	for {
		l.room = maxRow
		token, err := l.decoder.Token()
		if err != nil {
			return l.explain(err)
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			l.depth++
		case json.Delim('}'), json.Delim(']'):
			l.depth--
		}
		name, _ := previous.(string)
		switch {
		case l.depth == 0:
			return l.readEnd()
		case l.depth > maxDepth:
			return invalid("line %d: the JSON is nested too deeply", l.position(nil).line)
		case l.depth == 2 && token == json.Delim('[') && slices.Contains(l.lists, name):
			l.inArray = true
			return nil
		}
		previous = token
	}
}

const (
	noteDynsecRules   = "roles and groups are not imported; rocketmqtt import converts them to an ACL file"
	noteDynsecSkipped = "users that are disabled or have no password were skipped"
)

// newDynsecRows reads the users in a dynamic-security.json. Unlike the password file that package
// dynsec writes, the list of users can hold a name with a colon.
func newDynsecRows(in io.Reader) *listRows {
	read := func(entry []byte) (u User, err error) {
		u.Name, u.Hash, err = dynsec.ParseClient(entry)
		u.skip, u.note = u.Hash == "", noteDynsecRules
		if u.skip {
			u.note = noteDynsecSkipped
		}
		return u, err
	}
	return &listRows{jsonRows: newJSONRows(in, false, nil), lists: []string{"clients"}, read: read}
}
