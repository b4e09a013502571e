package hook

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// endpoint is one kind of request to a server.
type endpoint struct {
	key     string // that sets the URL
	method  string
	base    string // the URL without the query
	query   template
	body    template
	isJSON  bool
	headers []header
	decode  decoder
	isLogin bool
	// The protocol denies access in the body of a response, so status 404 is a mistake.
	deniesInBody bool
}

type header struct {
	name  string
	value template
}

// request is an endpoint's template filled in with the values of one client.
type request struct {
	url, body string
	headers   []string // values, in the order of endpoint.headers
}

// endpointSpec is the configuration of an endpoint.
type endpointSpec struct {
	key       string
	url, body string
	headers   []string
	names     []string // the placeholders that are available
}

func newEndpoint(o *Options, s endpointSpec, decode decoder) (*endpoint, error) {
	base, query, _ := strings.Cut(s.url, "?")
	if err := CheckURL(base); err != nil {
		return nil, err
	}
	query, body := expandShort(query, s.names), expandShort(s.body, s.names)
	e := &endpoint{
		key: s.key, method: o.Method, base: base, decode: decode, isJSON: strings.HasPrefix(strings.TrimSpace(body), "{"),
		deniesInBody: o.Preset == RabbitMQ || o.Preset == VerneMQ || o.Preset == EMQX5,
	}

	// With GET, the fields go into the query. Only mosquitto-go-auth sends a JSON body with GET.
	keepsBody := o.Preset == GoAuth && e.isJSON
	if e.method == http.MethodGet && body != "" && !keepsBody {
		form, err := asForm(body, e.isJSON)
		if err != nil {
			return nil, err
		}
		query, body, e.isJSON = strings.TrimPrefix(query+"&"+form, "&"), "", false
	}
	if e.method == "" {
		e.method = http.MethodPost
		if body == "" {
			e.method = http.MethodGet
		}
	}

	var err error
	e.query, err = parseTemplate(query, s.names)
	if err != nil {
		return nil, err
	}
	e.body, err = parseTemplate(body, s.names)
	if err != nil {
		return nil, err
	}
	if e.isJSON && !e.body.isValidJSON() {
		return nil, errors.New("the body is not valid JSON: put quotes around string placeholders")
	}
	return e, e.parseHeaders(s)
}

// asForm converts a flat JSON object of strings to a form.
func asForm(body string, isJSON bool) (string, error) {
	if !isJSON {
		return body, nil
	}
	var fields map[string]string
	if json.Unmarshal([]byte(body), &fields) != nil {
		return "", errors.New("httpMethod=GET needs a body that is a form, or a JSON object of strings")
	}
	keepPlaceholders := strings.NewReplacer("%24%7B", "${", "%7D", "}")
	var form []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		form = append(form, url.QueryEscape(name)+"="+keepPlaceholders.Replace(url.QueryEscape(fields[name])))
	}
	return strings.Join(form, "&"), nil
}

func (e *endpoint) parseHeaders(s endpointSpec) error {
	all := []string{"User-Agent: rocketmqtt", "Accept: application/json, */*;q=0.8"}
	switch {
	case e.isJSON:
		all = append(all, "Content-Type: "+mediaJSON)
	case e.body != nil:
		all = append(all, "Content-Type: "+mediaForm)
	}

	for i, h := range slices.Concat(all, s.headers) {
		name, text, ok := strings.Cut(h, ":")
		name, text = strings.TrimSpace(name), strings.TrimSpace(text)
		// net/http would reject every request with such a header, so report it at startup.
		if !ok || name == "" || strings.ContainsAny(h, "\r\n") {
			// the header may contain a secret, so the error does not quote it
			return fmt.Errorf("header %d is malformed: want name: value", i+1-len(all))
		}
		value, err := parseTemplate(text, s.names)
		if err != nil { // see HasUnknownPlaceholder
			value = template{{text: text}}
		}
		e.headers = append(e.headers, header{name, value})
	}
	return nil
}

// HasUnknownPlaceholder reports whether a header appears to contain an unsupported placeholder.
// Such a header is sent literally, because a secret may contain "${".
func HasUnknownPlaceholder(header string, isLogin bool) bool {
	names := aclNames()
	if isLogin {
		names = loginNames()
	}
	_, err := parseTemplate(header, names)
	return err != nil
}

// fill builds the request for the given values. It returns an error if a value cannot be sent
// unchanged, because an altered value could match another user's credentials.
func (e *endpoint) fill(v Values) (request, error) {
	r := request{url: e.base}
	if e.query != nil {
		r.url += "?" + e.query.fill(v, url.QueryEscape)
	}

	if e.isJSON {
		for _, p := range e.body {
			if !utf8.ValidString(v[strings.TrimSuffix(p.name, "_or_null")]) {
				return r, fmt.Errorf("${%s} is not UTF-8, so JSON cannot carry it", p.name)
			}
		}
		r.body = e.body.fillJSON(v)
	} else {
		r.body = e.body.fill(v, url.QueryEscape)
	}

	for _, h := range e.headers {
		for _, p := range h.value {
			if !fitsInHeader(v[p.name]) {
				return r, fmt.Errorf("${%s} has characters that a header cannot carry", p.name)
			}
		}
		r.headers = append(r.headers, h.value.fill(v, func(s string) string { return s }))
	}
	return r, nil
}

// fitsInHeader reports whether a value in a header reaches the server unchanged.
func fitsInHeader(value string) bool {
	// HTTP strips the white space around a header's value, so the server would authenticate "admin"
	// for a client that then connects as "admin ".
	wouldBeTrimmed := strings.TrimSpace(value) != value
	return !wouldBeTrimmed && !strings.ContainsFunc(value, unicode.IsControl)
}

// uses reports whether the request contains a placeholder whose name begins with prefix.
func (e *endpoint) uses(prefix string) bool {
	all := slices.Concat(e.query, e.body)
	for _, h := range e.headers {
		all = append(all, h.value...)
	}
	return slices.ContainsFunc(all, func(p part) bool { return strings.HasPrefix(p.name, prefix) })
}
