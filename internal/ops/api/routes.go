package api

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Prefix is the path prefix of all API routes.
const Prefix = "/api/v1"

// API serves the routes under /api/v1.
type API struct {
	admin  *admin.Admin
	huma   huma.API
	mux    *http.ServeMux
	bodies byteBudget // see limitBody
	// bodyWaiters counts the requests that are acquiring bodies.
	bodyWaiters atomic.Int32
	// rate limited, because pages poll for payloads every few seconds
	throttledLog *throttle.Logger

	singleUsers, userBatches byteBudget // see setUsers
}

// New returns the API for a running node. log records who reads payloads.
func New(a *admin.Admin, log *slog.Logger) *API {
	useProblems()
	config := huma.DefaultConfig("rocketmqtt", "1")
	config.Info.Description = "Inspect and manage a running node. There are four roles: a viewer can see everything except " +
		"payloads, an operator can do everything, a publisher can only publish and get its replies and receipts, " +
		"and a provisioner can only manage MQTT users. " +
		"In a query, write # as %23, + as %2B and a space as %20. " +
		"A GET request may leave a + unescaped if it is a whole level of a topic filter."
	config.Servers = []*huma.Server{{URL: Prefix}}
	config.OpenAPIPath = "/openapi"
	config.DocsPath, config.SchemasPath = "", "" // huma's docs page would load third-party scripts
	config.CreateHooks = nil                     // omit $schema from responses
	config.RejectUnknownQueryParameters = true
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"basic": {Type: "http", Scheme: "basic"}}
	// A client that was generated from the document of a 32-bit node must work with every node.
	config.Components.Schemas.RegisterTypeAlias(reflect.TypeFor[int](), reflect.TypeFor[int64]())
	mux := http.NewServeMux()
	bytes := cmp.Or(a.BodyBytes(), maxBodyBytes)
	api := &API{
		admin: a, mux: mux, bodies: newByteBudget(bytes / 2),
		throttledLog: throttle.New(log, time.Minute, time.Now),
		singleUsers:  newByteBudget(bytes / 2), userBatches: newByteBudget(bytes),
	}
	api.huma = humago.NewWithPrefix(mux, Prefix, config)
	api.nodeRoutes()
	api.clientRoutes()
	api.sessionRoutes()
	api.messageRoutes()
	api.requestRoutes()
	api.statisticsRoutes()
	api.eventRoutes()
	api.traceRoutes()
	api.logLevelRoutes()
	api.drainRoutes()
	api.backupRoutes()
	api.banRoutes()
	api.userRoutes()
	api.usersImportRoutes()
	api.bridgeRoutes()
	api.rewindRoutes()
	api.retireRoutes()
	api.delayedRoutes()
	api.transferRoutes()
	api.explainRoutes()
	mux.HandleFunc(Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		(&Fault{
			Title: "route not found", Status: http.StatusNotFound, Detail: r.Method + " " + r.URL.Path,
			Hint: "GET /api/v1/openapi.json lists all routes",
		}).write(w)
	})
	return api
}

// ServeHTTP implements http.Handler.
func (api *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if checkLogin(w, r) {
		api.mux.ServeHTTP(w, r)
	}
}

// checkLogin reports whether the caller has logged in, and otherwise refuses the request.
func checkLogin(w http.ResponseWriter, r *http.Request) bool {
	if operator.CallerOf(r.Context()).Role == operator.NoRole {
		w.Header().Set("WWW-Authenticate", `Basic realm="rocketmqtt", charset="UTF-8"`)
		(&Fault{
			Title: "authentication is required", Status: http.StatusUnauthorized,
			Hint: "send the name and password of a user from consoleUsers: curl -u name:password",
		}).write(w)
		return false
	}
	return true
}

// request wraps a request body in the form that huma requires.
type request[T any] struct{ Body T }

// response wraps a response body in the form that huma requires.
type response[T any] struct{ Body T }

// route registers f as the handler of an operation whose bodies are JSON.
func route[I, O any](api *API, o operation, f func(ctx context.Context, in *I) (O, error)) {
	op := api.newOperation(o)
	op.MaxBodyBytes = cmp.Or(o.maxBytes, maxBody) + 1 // huma rejects a body of exactly this size
	op.Middlewares = append(op.Middlewares, api.limitBody(o.bodyLimit()))
	register(api, op, f)
}

func register[I, O any](api *API, op huma.Operation, f func(ctx context.Context, in *I) (O, error)) {
	huma.Register(api.huma, op, func(ctx context.Context, in *I) (*response[O], error) {
		out, err := f(ctx, in)
		if err != nil {
			return nil, problemOf(err)
		}
		return &response[O]{out}, nil
	})
}
