package dynsec

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

// The conversion works in memory. These limits keep it within about 600 MB, and leave room for some
// 300,000 users.
const (
	// MaxBytes is the size of the largest file that a caller may pass to Convert.
	MaxBytes = 100 << 20
	// maxEntries limits the elements of all lists together, because an element of three bytes can
	// take more than a hundred in memory.
	maxEntries = 1_000_000
	// maxACLBytes is the size of the largest ACL file that a broker loads. The file repeats a
	// role's rules for each of its users, so it can be much larger than the input.
	maxACLBytes = 64 << 20
)

// ErrTooLarge is wrapped by the error for a file that exceeds a limit.
var ErrTooLarge = errors.New("the file is too large to convert")

// checkEntries enforces maxEntries. It leaves syntax errors to the parser.
func checkEntries(text []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for entries := 0; entries <= maxEntries; {
		parent, _ := d.StackIndex(d.StackDepth())
		token, err := d.ReadToken()
		if err != nil {
			return nil //nolint:nilerr // the end of the text, or a syntax error
		}
		if parent == '[' && token.Kind() != ']' {
			entries++
		}
	}
	return fmt.Errorf("%w: its lists have more than %s entries", ErrTooLarge, termtext.Thousands(maxEntries))
}
