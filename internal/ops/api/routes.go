package api

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"

	"golang.org/x/sync/semaphore"
)

// Prefix is where the API is.
const Prefix = "/api/v1"

// API answers the routes of /api/v1.
type API struct {
	admin   *admin.Admin
	history *admin.History
	huma    huma.API
	mux     *http.ServeMux
	log     *slog.Logger
	bodies  *semaphore.Weighted // see limitBody
	looks   *throttle.Logger    // at payloads: a page looks every few seconds
}

// New returns the API of a node that runs. log gets a line for each change.
func New(a *admin.Admin, history *admin.History, log *slog.Logger) *API {
	useProblems()
	config := huma.DefaultConfig("rocketmqtt", "1")
	config.Info.Description = "Questions about a running node, and actions on it. Roles: a viewer sees everything but payloads, an operator may do everything, a publisher may publish."
	config.Servers = []*huma.Server{{URL: Prefix}}
	config.OpenAPIPath = "/openapi"
	config.DocsPath, config.SchemasPath = "", "" // its page would load scripts from elsewhere
	config.CreateHooks = nil                     // no $schema in answers
	config.RejectUnknownQueryParameters = true
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"basic": {Type: "http", Scheme: "basic"}}
	mux := http.NewServeMux()
	api := &API{admin: a, history: history, mux: mux, log: log, bodies: semaphore.NewWeighted(bodyBudget), looks: throttle.New(log, time.Minute, time.Now)}
	api.huma = humago.NewWithPrefix(mux, Prefix, config)
	api.questions()
	api.clients()
	api.messages()
	api.following()
	api.bans()
	api.explanations()
	mux.HandleFunc(Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		(&Fault{Title: "there is no such route", Status: http.StatusNotFound, Detail: r.Method + " " + r.URL.Path, Hint: "GET /api/v1/openapi.json lists them"}).write(w)
	})
	return api
}

// ServeHTTP implements http.Handler.
func (api *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if WhoOf(r.Context()).Role == operator.Nobody {
		w.Header().Set("WWW-Authenticate", `Basic realm="rocketmqtt", charset="UTF-8"`)
		(&Fault{Title: "log in first", Status: http.StatusUnauthorized, Hint: "send the name and password of a user in consoleUsers: curl -u name:password"}).write(w)
		return
	}
	api.mux.ServeHTTP(w, r)
}

// answer is a body in the form that huma wants it.
type answer[T any] struct{ Body T }

// route declares one: who needs which right, and what answers.
func route[I, O any](api *API, right operator.Right, method, path, summary string, f func(ctx context.Context, in *I) (O, error)) {
	op := huma.Operation{
		OperationID: operationID(method, path), Method: method, Path: path, Summary: summary,
		Security: []map[string][]string{{"basic": {}}}, MaxBodyBytes: maxBody + 1, // huma rejects a body of exactly its limit
		Middlewares: huma.Middlewares{requireRight(right), api.limitBody},
	}
	huma.Register(api.huma, op, func(ctx context.Context, in *I) (*answer[O], error) {
		out, err := f(ctx, in)
		if err != nil {
			return nil, problemOf(err)
		}
		return &answer[O]{out}, nil
	})
}

func operationID(method, path string) string {
	id := map[string]string{http.MethodGet: "get", http.MethodPost: "post", http.MethodDelete: "delete"}[method]
	for i := 0; i < len(path); i++ {
		if path[i] == '/' {
			id += "-"
			continue
		}
		id += path[i : i+1]
	}
	return id
}

// Audit notes what an operator did, or tried: in the log, and for the page of activity. err is why it failed; nil: it did not.
func Audit(ctx context.Context, log *slog.Logger, history *admin.History, action, about string, err error) {
	who := WhoOf(ctx)
	about = fmt.Sprintf("%.1024s", about) // a request may name megabytes
	result := "done"
	if err != nil {
		result = fmt.Sprintf("%.1024s", err)
	}
	log.Info("operator", "action", action, "about", about, "who", who.Name, "from", who.From, "result", result)
	history.Note(admin.Event{What: action, About: about, User: who.Name, Address: who.From, Reason: result})
}

func (api *API) audit(ctx context.Context, action, about string, err error) {
	Audit(ctx, api.log, api.history, action, about, err)
}

// LookedAt notes that somebody reads payloads. A page does that every few seconds, so log leaves most of it out.
func LookedAt(log *throttle.Logger, who operator.Who, about string) {
	log.Info("payloads read", "about", about, "user", who.Name, "from", who.From)
}

// hidePayloads takes payloads out of messages for who may not read them.
func (api *API) hidePayloads(ctx context.Context, about string, messages []admin.Seen) {
	who := WhoOf(ctx)
	if who.Role.May(operator.Act) {
		LookedAt(api.looks, who, about)
		return
	}
	for i := range messages {
		messages[i].Payload, messages[i].Encoding = nil, ""
	}
}

// decodePayload returns the payload of a message to publish.
func decodePayload(payload, encoding string) ([]byte, error) {
	if encoding != "base64" {
		return []byte(payload), nil
	}
	b, err := base64.StdEncoding.DecodeString(payload)
	if err != nil {
		return nil, &admin.Error{Kind: admin.Invalid, Title: "the payload is not Base64", Detail: err.Error(), Hint: "send it as text, without encoding, or as standard Base64"}
	}
	return b, nil
}
