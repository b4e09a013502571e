package userfile

import (
	"errors"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// nextPasswordLine reads the next user of a password file.
func nextPasswordLine(lines *lineReader) (row, error) {
	for {
		line, err := lines.next()
		if err != nil {
			return row{}, err
		}
		if strings.HasPrefix(line, "#") || strings.TrimSpace(line) == "" {
			continue
		}
		r := row{at: position{line: lines.number}}
		switch name, hash, found := strings.Cut(line, ":"); {
		case !found:
			r.problem = errors.New("missing colon: want name:hash, or a comment that begins with #")
		case strings.TrimSpace(hash) == "":
			r.problem = errNoPassword
		case !auth.LooksHashed(hash):
			r.problem = errors.New("the password is not hashed: run rocketmqtt passwd -U FILE, or use CSV with a header")
		default:
			r.User, r.problem = (&fields{nameField: strings.TrimSpace(name), hashField: strings.TrimSpace(hash)}).user("")
		}
		return r, nil
	}
}
