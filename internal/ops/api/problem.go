package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Fault is an RFC 9457 problem details object, extended with a hint.
type Fault struct {
	Title  string   `json:"title" doc:"A short summary, which is always the same for the same cause."`
	Status int      `json:"status" doc:"The HTTP status code."`
	Detail string   `json:"detail,omitempty" doc:"What went wrong in this request."`
	Hint   string   `json:"hint,omitempty" doc:"A suggested remedy."`
	Errors []string `json:"errors,omitempty" doc:"The first 10 validation errors in the request."`
	admin.Outcome
}

// Error implements error.
func (p *Fault) Error() string { return p.Title }

// GetStatus implements huma.StatusError.
func (p *Fault) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Fault) ContentType(string) string { return "application/problem+json" }

// useProblems makes huma respond with a Fault when it rejects a request itself. huma's setting is
// global, so it is changed only once.
var useProblems = sync.OnceFunc(func() {
	huma.NewError = func(status int, message string, errs ...error) huma.StatusError {
		p := &Fault{
			Title: http.StatusText(status), Status: status, Detail: message,
			Hint: "see GET /api/v1/openapi.json for the format of each request",
		}
		for _, err := range errs[:min(len(errs), maxErrors)] {
			if err != nil {
				p.Errors = append(p.Errors, describe(err))
			}
		}
		return p
	}
})

const maxErrors = 10

// describe formats a validation error. It omits the offending value, which may be the whole body or
// contain a secret.
func describe(err error) string {
	var detail *huma.ErrorDetail
	if !errors.As(err, &detail) {
		return fmt.Sprintf("%.200s", err)
	}
	message, location := detail.Message, detail.Location
	if m := unmarshalError.FindStringSubmatch(message); m != nil {
		message, location = "expected a value of the documented type", strings.TrimSuffix(location+"."+m[1], ".")
		if strings.Contains(m[2], "int") {
			message = "expected an integer in the documented range, without a fraction or an exponent"
		}
	}
	return fmt.Sprintf("%.200s (%.100s)", message, location)
}

// unmarshalError matches the error of encoding/json for a value that passed validation but does not
// fit its field, such as 1e3 for an integer. The groups are the field and its Go type.
var unmarshalError = regexp.MustCompile(`cannot unmarshal .* into Go (?:value|struct field \S*?([^.\s]*)) of type (.*)`)

// problemOf converts an admin.Error to a Fault. It returns other errors unchanged.
func problemOf(err error) error {
	var e *admin.Error
	if !errors.As(err, &e) {
		return err
	}
	status := map[admin.Kind]int{
		admin.Invalid: http.StatusBadRequest, admin.NotFound: http.StatusNotFound, admin.Conflict: http.StatusConflict,
		admin.Unavailable: http.StatusServiceUnavailable, admin.Timeout: http.StatusGatewayTimeout,
	}[e.Kind]
	return &Fault{Title: e.Title, Status: status, Detail: e.Detail, Hint: e.Hint, Outcome: e.Outcome}
}

// write sends the Fault as the response, bypassing huma.
func (p *Fault) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // nothing can be done if the client has gone
}

// Waiting returns the handler that is used during startup and shutdown. It responds with 503 and
// the error that the ready function returns.
func Waiting(ready func() error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		p := &Fault{Title: "the node is starting or stopping", Status: http.StatusServiceUnavailable, Hint: "try again in a moment"}
		err := ready()
		if cause := (*health.Error)(nil); errors.As(err, &cause) && cause.Problem.Critical {
			p.Title, p.Detail, p.Hint = "the node is not serving clients", cause.Problem.Name+": "+cause.Problem.Text, cause.Problem.Hint
		} else if err != nil {
			p.Detail = err.Error()
		}
		p.write(w)
	})
}
