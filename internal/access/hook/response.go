package hook

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Decision is a server's decision about one request.
type Decision int

// The possible decisions. The zero value denies.
const (
	Deny Decision = iota
	Allow
	Ignore // the next authentication method, or the ACL file, decides
)

// Answer is a decoded response.
type Answer struct {
	Decision Decision
	Reason   error          // explains a denial that was not a plain refusal
	Fields   map[string]any // may contain is_superuser and acl; nil if the protocol has none
	Tags     string         // RabbitMQ's user tags
	Expires  time.Time      // from expire_at; zero means never
	Until    time.Time      // when the cache entry expires; zero if it is not cached
}

const (
	mediaJSON = "application/json"
	mediaForm = "application/x-www-form-urlencoded"
)

// response is a server's HTTP response. Errors never quote its body, which may echo a password.
type response struct {
	status    int
	mediaType string
	allow     string // the Allow header
	body      []byte

	isLogin bool
	asked   Values
}

func (r *response) statusError() error {
	return fmt.Errorf("unexpected status %d %s", r.status, http.StatusText(r.status))
}

// refusal decodes an HTTP status code that does not grant access. The result is a denial, except
// that a server-side problem or a redirect is an error.
func (r *response) refusal() (Answer, error) {
	// These come from an overloaded server. As denials, they would be cached, and would disconnect
	// clients during a recheck.
	isTemporary := r.status == http.StatusRequestTimeout || r.status == http.StatusTooManyRequests
	switch {
	case r.status/100 == 2:
		return Answer{Reason: r.statusError()}, nil
	case r.status/100 == 4 && !isTemporary:
		return Answer{}, nil
	}
	return Answer{}, r.statusError()
}

// meaning classifies a body independently of the protocol. If a body has several meanings, the one
// with the highest numeric value wins.
type meaning int

const (
	silent meaning = iota // nothing that we recognize
	allows
	ignores
	denies
	garbled // it looks like a decision, but cannot be interpreted
)

// body is a parsed response body.
type body struct {
	text    string // without surrounding white space
	fields  map[string]any
	meaning meaning
	// authoritative is set if the body's JSON fields may carry permissions and an expiry time.
	authoritative bool
	asked         Values
}

func (b *body) isJSON() bool { return strings.HasPrefix(b.text, "{") }

// isText reports whether the body is plain text. It excludes HTML, which is more likely a proxy's
// error page than an answer.
func (b *body) isText() bool { return b.text != "" && b.fields == nil && b.text[0] != '<' }

// field returns a top-level field. It ignores case, as Go's JSON decoder in mosquitto-go-auth does.
func (b *body) field(name string) any {
	for key, value := range b.fields {
		if strings.EqualFold(key, name) {
			return value
		}
	}
	return nil
}

func (r *response) read() *body {
	b := &body{text: strings.TrimSpace(strings.TrimPrefix(string(r.body), "\ufeff")), asked: r.asked, authoritative: true}
	// Servers often declare the wrong media type. If a form were read as text or text as a form,
	// its denial would go unnoticed, and the status could allow the request.
	isForm := strings.HasPrefix(b.text, "result=") || (r.mediaType == mediaForm && strings.Contains(b.text, "="))

	var ok bool
	switch {
	case b.isJSON():
		b.fields, ok = parseObject(b.text)
	case isForm:
		b.fields, ok = parseForm(b.text)
	default:
		b.meaning = meaningOfText(b.text)
		return b
	}

	b.meaning = garbled
	if ok {
		b.meaning = meaningOfFields(b.fields)
	}
	return b
}

// parseObject parses a JSON object. It rejects duplicate names, because parsers disagree on which
// one wins.
func parseObject(text string) (fields map[string]any, ok bool) {
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	d.UseNumber()
	if _, err := d.Token(); err != nil {
		return nil, false
	}
	fields = map[string]any{}
	for d.More() {
		token, err := d.Token()
		name, isName := token.(string)
		var value any
		if _, duplicate := fields[name]; err != nil || !isName || duplicate || d.Decode(&value) != nil {
			return nil, false
		}
		fields[name] = value
	}
	if _, err := d.Token(); err != nil {
		return nil, false
	}
	_, err := d.Token()
	return fields, errors.Is(err, io.EOF)
}

func parseForm(text string) (fields map[string]any, ok bool) {
	form, err := url.ParseQuery(text)
	fields = map[string]any{}
	for name, values := range form {
		if len(values) > 1 {
			return nil, false
		}
		fields[name] = values[0]
	}
	return fields, err == nil
}

// refusalWords are the first words that mark a body as a denial, even if the status is 200.
var refusalWords = []string{
	"deny", "denied", "false", "no", "not", "forbidden", "unauthorized", "error", "fail", "failed", "failure",
	"invalid", "wrong", "bad", "reject", "rejected", "refused",
}

func meaningOfText(text string) meaning {
	text = strings.ToLower(strings.Trim(text, `"`))
	word := text
	if i := strings.IndexFunc(text, func(r rune) bool { return !unicode.IsLetter(r) }); i >= 0 {
		word = text[:i]
	}
	switch {
	case text == "ok", text == "allow", strings.HasPrefix(text, "allow "): // RabbitMQ appends tags
		return allows
	case word == "ignore", text == "next":
		return ignores
	case slices.Contains(refusalWords, word):
		return denies
	}
	return silent
}

func meaningOfFields(fields map[string]any) (m meaning) {
	hasError := false
	for name, value := range fields {
		switch strings.ToLower(name) {
		case "result":
			m = max(m, meaningOfResult(value))
		case "ok":
			switch value {
			case true:
				m = max(m, allows)
			case false:
				m = max(m, denies)
			default:
				m = garbled
			}
		case "allow", "allowed", "success", "authenticated", "authorized":
			if value == false || value == "false" { // a form has only strings
				m = max(m, denies)
			}
		case "error":
			// Many servers send this field in every response, with a zero value for success.
			isZero := isEmpty(value) || value == false || value == json.Number("0")
			hasError = hasError || !isZero
		}
	}

	if m == silent && hasError {
		return denies
	}
	return m
}

func meaningOfResult(value any) meaning {
	switch value {
	case "allow", "ok":
		return allows
	// no broker defines these values, so only the status code can grant access
	case true, "success":
		return silent
	case false:
		return denies
	}
	switch value := value.(type) {
	case string:
		if m := meaningOfText(value); m == ignores || m == denies {
			return m
		}
	case map[string]any: // VerneMQ: {"result": {"error": "..."}}
		return denies
	}
	return garbled
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case map[string]any:
		return len(value) == 0
	case []any:
		return len(value) == 0
	}
	return value == nil || value == ""
}

// answerIf is like body.answer, for a protocol that has exactly one way to allow a request. isAllow
// is true if the body has that form.
func (b *body) answerIf(isAllow bool) (Answer, error) {
	if b.meaning == allows && !isAllow {
		b.meaning = garbled
	}
	return b.answer()
}

func (b *body) answer() (Answer, error) {
	switch b.meaning {
	case denies:
		return Answer{}, nil
	case ignores:
		return Answer{Decision: Ignore}, nil
	case silent, garbled:
		return Answer{}, errors.New("the body is not an allow, deny or ignore in this protocol; see httpPreset")
	case allows:
	}
	if err := b.checkSupported(); err != nil {
		return Answer{Reason: err}, nil
	}
	if !b.authoritative {
		return Answer{Decision: Allow}, nil
	}
	expires, err := parseExpiry(b.fields["expire_at"])
	if err != nil {
		return Answer{Reason: err}, nil
	}
	return Answer{Decision: Allow, Fields: b.fields, Expires: expires}, nil
}

// checkSupported rejects a response that allows a request but also asks for a modification that
// this broker does not implement. Most such modifications isolate tenants, who would otherwise
// share all topics.
func (b *body) checkSupported() error {
	for _, name := range []string{"mountpoint", "modifiers", "clientid_override", "zone_override"} {
		if !isEmpty(b.fields[name]) {
			return fmt.Errorf("the response sets %s, which is not supported", name)
		}
	}
	if attrs, _ := b.fields["client_attrs"].(map[string]any); !isEmpty(attrs["tns"]) {
		return errors.New("the response sets the namespace client_attrs.tns, which is not supported")
	}

	// Only in the response to a subscription is this field VerneMQ's list of rewritten filters.
	topics := b.fields["topics"]
	listsFilters := b.asked["action"] == "subscribe" && !isEmpty(topics)
	if listsFilters && !b.grantsAsAsked(topics) {
		return errors.New("the response rejects or changes the subscription in topics; changes are not supported")
	}
	return nil
}

// grantsAsAsked reports whether VerneMQ's list of rewritten subscriptions is identical to the
// request.
func (b *body) grantsAsAsked(topics any) bool {
	list, _ := topics.([]any)
	if len(list) != 1 {
		return false
	}
	granted, _ := list[0].(map[string]any)
	return granted["topic"] == b.asked["topic"] && granted["qos"] == json.Number(b.asked["qos"])
}

// parseExpiry parses expire_at, with the checks of EMQX 5.
func parseExpiry(value any) (time.Time, error) {
	if value == nil {
		return time.Time{}, nil
	}
	number, _ := value.(json.Number)
	// servers that use Python's time.time() send fractional seconds
	seconds, err := number.Float64()
	switch now := time.Now(); {
	case err != nil || seconds > float64(now.UnixMilli()/2):
		return time.Time{}, errors.New("expire_at is not a Unix time in seconds")
	case seconds <= float64(now.Unix()):
		return time.Time{}, errors.New("expire_at is in the past")
	}
	return time.Unix(int64(seconds), 0), nil
}
