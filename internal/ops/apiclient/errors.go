package apiclient

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

const checkURL = "check that --console is the URL of a node's consolePort, or of a proxy for that port"

// Problem is an error that the node reported.
type Problem struct {
	Status              int
	Title, Detail, Hint string
	Errors              []string

	// The outcome of a command that got no reply.
	MayHaveArrived *bool
	Position       string
}

// Error implements error. The first line is the problem, and the second one is the remedy.
func (p *Problem) Error() string {
	text := p.Title
	if len(p.Errors) > 0 {
		text += ": " + strings.Join(p.Errors, "; ")
	} else if p.Detail != "" {
		text += ": " + p.Detail
	}
	return strings.TrimSuffix(termtext.Escape(text)+"\n"+termtext.Escape(p.remedy()), "\n")
}

// remedy returns the node's hint, with commands and flags in place of HTTP requests. It replaces
// text, because that is all a node sends. Keep the phrases that released nodes use.
func (p *Problem) remedy() string {
	switch p.Status {
	case http.StatusUnauthorized:
		return "put the user name into the URL, as in --console https://alice@mqtt-1, and the password into " + PasswordVariable
	case http.StatusUnprocessableEntity:
		if lacksParameter(p, "node") {
			return "this node is too old to ask the others; select a node with --console instead of --node"
		}
		return "see --help for the values that this command takes; a node of an older version may lack one of the filters"
	}

	// A suggested command can contain a user's text, such as a client ID.
	advice, _, _ := strings.Cut(p.Hint, ": rocketmqtt ")
	return strings.NewReplacer(
		"DELETE /client?id=", "rocketmqtt sessions delete ID",
		"GET /api/v1/bans", "rocketmqtt bans list",
		"GET /api/v1/users", "rocketmqtt users list",
		"; in a URL, write a plus sign as %2B", "",
		"GET /client?id=", "rocketmqtt clients show ID",
		"GET /delayed", "rocketmqtt delayed list",
		"GET /api/v1/openapi.json lists all routes", "the node may be older than this command; rocketmqtt status shows its version",
		"/readyz", "rocketmqtt status",
		"send the request to that node", "select that node with --console",
	).Replace(advice) + p.Hint[len(advice):]
}

// decodeProblem converts the API's problem details to an error. If r holds something else, the
// response is not from a node, and the error quotes statusLine.
func decodeProblem(r io.Reader, status int, statusLine string) error {
	var p Problem
	if json.NewDecoder(r).Decode(&p) != nil || p.Title == "" {
		p = Problem{Status: status, Title: "the server responded with " + statusLine, Hint: checkURL}
		if status == http.StatusBadRequest { // the answer of a TLS port to plain HTTP
			p.Hint += "; with consoleCertFile, it begins with https://"
		}
	}
	return &p
}

// explainTransportError adds a remedy to the error of a request that got no response.
func explainTransportError(err error) error {
	err = redact.Error(err)
	switch {
	case errors.Is(err, ErrNoLocalNode):
		return err
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w\npass the certificate of your CA with --cafile", err)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w\nuse a host name from the certificate in --console", err)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w\nuse http:// in --console, or set consoleCertFile on the node", err)
	case errors.As(err, new(*net.OpError)), errors.Is(err, io.EOF):
		return fmt.Errorf("%w\ncheck that the node is running; with --console, also check its consoleAddress and consolePort", err)
	}
	return err
}
