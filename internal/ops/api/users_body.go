package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
)

// NewUser is an item in the body of POST /users. huma only documents it. Its decoder would read a
// null password as an absent one, which replaces a device's password with a generated one, and it
// cannot say what is wrong with a body that may be either an object or an array.
type NewUser struct {
	Username       string `json:"username,omitempty" minLength:"1" doc:"The MQTT user name: up to 256 bytes, without control characters. Either this or user_id is required."`
	UserID         string `json:"user_id,omitempty" minLength:"1" doc:"EMQX's name for username."`
	Password       string `json:"password,omitempty" minLength:"1" doc:"If this field is absent, the broker generates a password and returns it once."`
	KeepOldSeconds uint32 `json:"keepOldSeconds,omitempty" doc:"How long the previous password remains valid. With 0, it ends at once, and so do its connections. It has no effect on a new user."`
	IsSuperuser    bool   `json:"is_superuser,omitempty" doc:"Accepted for programs that were written for EMQX. It must be false."`
}

const (
	newUserFields    = 5
	maxNewUserValues = users.MaxBatch * (newUserFields + 2)

	userBodyHint  = "a body is limited to 4 MiB and 10,000 users; send several requests"
	userFieldHint = "the fields are username, password and keepOldSeconds; omit password to have one generated"
)

// userBody returns the limit for a batch of users that may have the given number of JSON values.
func userBody(values int) bodyLimit {
	return bodyLimit{values, userBodyHint, "The body has more than 4 MiB or 10,000 users."}
}

// readUsers reads the body of POST /users.
func (api *API) readUsers(w http.ResponseWriter, r *http.Request) (changes []users.Change, isArray bool, problem *Fault) {
	body, release, problem := api.readBody(w, r, userBody(maxNewUserValues))
	defer release()
	if problem != nil {
		return nil, false, problem
	}
	if media, _, _ := mime.ParseMediaType(cmp.Or(r.Header.Get("Content-Type"), "application/json")); media != "application/json" {
		return nil, false, &Fault{
			Title: http.StatusText(http.StatusUnsupportedMediaType), Status: http.StatusUnsupportedMediaType,
			Hint: "send the header Content-Type: application/json",
		}
	}
	return decodeUsers(body)
}

// decodeUsers decodes one user or an array of users. Its errors never quote a value.
func decodeUsers(body []byte) (changes []users.Change, isArray bool, problem *Fault) {
	items := make([]json.RawMessage, 1)
	var into any = &items[0]
	isArray = bytes.HasPrefix(bytes.TrimSpace(body), []byte("["))
	if isArray {
		into = &items
	}
	if err := json.Unmarshal(body, into); err != nil || !utf8.Valid(body) {
		problem = &Fault{Title: "the body is not valid JSON", Status: http.StatusBadRequest, Hint: "send an object or an array, in UTF-8"}
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			problem.Detail = fmt.Sprintf("the error is at byte %d", syntax.Offset)
		}
		return nil, false, problem
	}
	if len(items) > users.MaxBatch {
		return nil, false, tooLarge(userBodyHint)
	}
	changes = make([]users.Change, len(items))
	for i, item := range items {
		var u NewUser
		if problem := u.decode(item); problem != nil {
			if isArray {
				problem.Detail = fmt.Sprintf("item %d: %s", i+1, problem.Detail)
			}
			return nil, false, problem
		}
		changes[i] = users.Change{
			Name: cmp.Or(u.Username, u.UserID), Password: u.Password, KeepOld: time.Duration(u.KeepOldSeconds) * time.Second,
		}
	}
	return changes, isArray, nil
}

// decode reads an item, which must be valid JSON.
func (u *NewUser) decode(item []byte) *Fault {
	d := json.NewDecoder(bytes.NewReader(item))
	if first, _ := d.Token(); first != json.Delim('{') {
		return badUser("expected an object", userFieldHint)
	}
	seen := make([]string, 0, newUserFields)
	for d.More() {
		var value json.RawMessage
		key, _ := d.Token() // neither call fails on valid JSON
		_ = d.Decode(&value)
		field, _ := key.(string)
		if slices.Contains(seen, field) {
			return badUser(field+" appears twice", userFieldHint)
		}
		if problem := u.setField(field, value); problem != nil {
			return problem
		}
		seen = append(seen, field)
	}
	switch {
	case u.Username == "" && u.UserID == "":
		return badUser("username is missing", userFieldHint)
	case u.Username != "" && u.UserID != "" && u.Username != u.UserID:
		return badUser("username and user_id differ", "send only one of them")
	case u.IsSuperuser:
		return badUser("there are no superusers", `omit is_superuser, and add the lines "user NAME" and "topic readwrite #" to aclFile`)
	}
	return nil
}

// fieldName matches the keys that an error may quote. A key such as "password=x" is not one.
var fieldName = regexp.MustCompile(`^[A-Za-z_]{1,20}$`)

func (u *NewUser) setField(field string, value []byte) *Fault {
	var into any
	want := "a string that is not empty"
	switch field {
	case "username":
		into = &u.Username
	case "user_id":
		into = &u.UserID
	case "password":
		into = &u.Password
	case "keepOldSeconds":
		into, want = &u.KeepOldSeconds, "an integer that is not negative, for at most 10 years"
	case "is_superuser":
		into, want = &u.IsSuperuser, "false"
	case "password_hash", "salt":
		return badUser("unknown field "+field, "send hashed passwords to POST /api/v1/users/import")
	default:
		return badUser(strings.TrimSpace("unknown field "+fieldName.FindString(field)), userFieldHint)
	}
	if string(value) == "null" || string(value) == `""` || json.Unmarshal(value, into) != nil {
		return badUser(field+" must be "+want, userFieldHint)
	}
	// Unmarshal turns half of a surrogate pair into U+FFFD, which the device would never send.
	if text, ok := into.(*string); ok && strings.Contains(*text, "\uFFFD") &&
		!bytes.Contains(value, []byte("\uFFFD")) && !bytes.Contains(bytes.ToLower(value), []byte(`\ufffd`)) {
		return badUser(field+" is not valid Unicode", "check the encoding of the source of this text")
	}
	return nil
}

func badUser(detail, hint string) *Fault {
	return &Fault{Title: "invalid user", Status: http.StatusUnprocessableEntity, Detail: detail, Hint: "nothing was changed; " + hint}
}
