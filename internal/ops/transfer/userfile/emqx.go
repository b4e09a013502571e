package userfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
)

// EMQX 4 stores a password as four bytes of salt, followed by the hexadecimal digest of the salt
// and the password. "emqx_ctl data export" writes that in Base64.
const emqx4SaltSize = 4

// emqx4Export matches the start of the file that "emqx_ctl data export" writes.
var emqx4Export = regexp.MustCompile(`\A\s*\{\s*"version"\s*:\s*"4\.\d+"|\A\s*\{(?s:.*)"(auth_(mnesia|username|clientid)|acl_mnesia)"\s*:\s*\[`)

var (
	errClientID = errors.New("the password belongs to a client ID, but this broker finds a user by its user name: " +
		"see the section on client IDs in docs/reference/user-files.md")
	errDashboardUser = errors.New("this is a user of EMQX's dashboard: import the whole export, which has the devices in auth_mnesia")
	errEMQX4Plain    = errors.New("the password is in EMQX 4's format for password_hash=plain: import the plaintext passwords as CSV")
)

const (
	noteUserID = "user_id was read as the user name; if EMQX has user_id_type=clientid, " +
		"a device can log in only if it also sends its client ID as its user name"
	noteEMQXRules = "EMQX's rules and bans are not imported; write the rules in aclFile"
)

// splitEMQX4Hash returns the salt and the hexadecimal digest in a password that EMQX 4 has
// exported. No generated password has this form, because random bytes are not all hexadecimal.
func splitEMQX4Hash(text string) (salt []byte, digest string, ok bool) {
	stored, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(stored) < emqx4SaltSize {
		return nil, "", false
	}
	for _, size := range []int{emqx4SaltSize, 0} { // version 4.2 and earlier may have no salt
		if digest := string(stored[size:]); digestName(digest) != "" {
			return stored[:size], digest, true
		}
	}
	return nil, "", false
}

// isEMQX4Plain reports whether text is an exported password that was not hashed. It then begins
// with the salt twice.
func isEMQX4Plain(text string) bool {
	stored, err := base64.StdEncoding.DecodeString(text)
	return err == nil && len(stored) > 2*emqx4SaltSize && bytes.HasPrefix(stored[emqx4SaltSize:], stored[:emqx4SaltSize])
}

// isDashboardUser recognizes an entry of the export's list "users", whose password is a salt and a
// raw MD5 digest.
func isDashboardUser(object map[string]json.RawMessage) bool {
	const md5Size = 16
	var stored []byte
	return hasPrefix(object["tags"], `"`) && json.Unmarshal(object["password"], &stored) == nil && len(stored) == emqx4SaltSize+md5Size
}

// newEMQX4Rows reads the users in an export of EMQX 4.
func newEMQX4Rows(j *jsonRows) *listRows {
	j.passwordsAreHashes = true
	read := func(entry []byte) (User, error) {
		u, err := j.user(entry)
		u.note = noteEMQXRules
		return u, err
	}
	return &listRows{jsonRows: j, lists: []string{"auth_mnesia", "auth_username", "auth_clientid"}, read: read}
}
