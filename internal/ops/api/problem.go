package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Fault is an error as RFC 9457 has it, with what to do about it.
type Fault struct {
	Title  string   `json:"title" doc:"The same words for the same cause."`
	Status int      `json:"status"`
	Detail string   `json:"detail,omitempty"`
	Hint   string   `json:"hint,omitempty" doc:"What to do."`
	Errors []string `json:"errors,omitempty" doc:"What is wrong with the request, one entry for each of the first 10 mistakes."`
}

// Error implements error.
func (p *Fault) Error() string { return p.Title }

// GetStatus implements huma.StatusError.
func (p *Fault) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *Fault) ContentType(string) string { return "application/problem+json" }

// useProblems has huma answer with a Fault when it refuses a request by itself. It has one setting for the whole process.
var useProblems = sync.OnceFunc(func() {
	huma.NewError = func(status int, message string, errs ...error) huma.StatusError {
		p := &Fault{Title: http.StatusText(status), Status: status, Detail: message, Hint: "GET /api/v1/openapi.json describes each request"}
		for _, err := range errs[:min(len(errs), maxErrors)] {
			if err != nil {
				p.Errors = append(p.Errors, describe(err))
			}
		}
		return p
	}
})

const maxErrors = 10

// describe leaves out the offending value, which may be the whole body or contain a secret.
func describe(err error) string {
	var detail *huma.ErrorDetail
	if errors.As(err, &detail) {
		return fmt.Sprintf("%.200s (%.100s)", detail.Message, detail.Location)
	}
	return fmt.Sprintf("%.200s", err)
}

// problemOf turns an error of package admin into an answer.
func problemOf(err error) error {
	var e *admin.Error
	if !errors.As(err, &e) {
		return err
	}
	status := map[admin.Kind]int{
		admin.Invalid: http.StatusBadRequest, admin.NotFound: http.StatusNotFound, admin.Conflict: http.StatusConflict, admin.Unavailable: http.StatusServiceUnavailable,
	}[e.Kind]
	return &Fault{Title: e.Title, Status: status, Detail: e.Detail, Hint: e.Hint}
}

// write answers with the problem, without huma.
func (p *Fault) write(w http.ResponseWriter) {
	w.Header().Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // the client's matter
}

// Waiting answers while the node starts or stops. ready says what it waits for.
func Waiting(ready func() error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		p := &Fault{Title: "the node is starting, or stopping", Status: http.StatusServiceUnavailable, Hint: "try again in a moment"}
		if err := ready(); err != nil {
			p.Detail = err.Error()
		}
		p.write(w)
	})
}
