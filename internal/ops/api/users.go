package api

import (
	"context"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// A request that sets users can hash passwords for minutes, or wait for RocketMQ. A deletion must
// not wait for it, so it gives up its share of API.bodies and its place among the connections, and
// counts against API.singleUsers or API.userBatches instead. Batches have their own budget, so that
// they cannot keep a single device from being enrolled.
const (
	pendingRequestBytes = 32 << 10 // the connection and its goroutines
	pendingUserBytes    = 128      // one user, apart from its name and password
)

type userResults struct {
	Users []admin.UserResult `json:"users" doc:"The results, in the order of the request."`
}

// UserNames is the request to delete users, or to end their old passwords.
type UserNames struct {
	Usernames []string `json:"usernames" nullable:"false" maxItems:"10000" doc:"The names of the users."`
}

type usersQuery struct {
	Usernames []string `query:"username,explode" required:"true" doc:"The user name. Repeat the parameter for several users."`
}

func (api *API) userRoutes() {
	type list struct {
		Search string `query:"search" doc:"Only users whose name contains this text."`
		After  string `query:"after" doc:"The value of next from the previous page."`
		Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"100" doc:"The maximum number of users."`
	}
	route(api, operation{
		scope: shared,
		right: operator.ViewUsers, method: http.MethodGet, path: "/users",
		summary: "List the MQTT users that the broker stores",
		errors:  causes{unavailable: noUsers},
	}, func(_ context.Context, in *list) (admin.UserPage, error) {
		return api.admin.StoredUsers(in.Search, in.After, in.Limit)
	})
	type one struct {
		Username string `query:"username" required:"true" minLength:"1" doc:"The user name."`
	}
	route(api, operation{
		scope: shared,
		right: operator.ViewUsers, method: http.MethodGet, path: "/user",
		summary: "Get one MQTT user",
		errors:  causes{notFound: "There is no such user.", unavailable: noUsers},
	}, func(ctx context.Context, in *one) (admin.User, error) {
		return api.admin.Cluster().User(ctx, in.Username)
	})
	route(api, operation{
		scope: shared,
		right: operator.ViewUsers, method: http.MethodGet, path: "/users/in-use",
		summary: "Count the names whose passwords POST /users would replace",
		errors:  causes{invalid: badName, unavailable: noUsers},
	}, func(_ context.Context, in *usersQuery) (admin.UsersInUse, error) {
		return api.admin.CountUsersInUse(in.Usernames)
	})

	// Adding has its own route, so that a node that does not know it cannot replace a password.
	api.setUsersRoute("/users/add", api.admin.AddUsers,
		"Create an MQTT user unless the name is in use, or do so for an array of up to 10,000 users",
		"No listener accepts stored users, an old node is running, or there are too many users.")
	api.setUsersRoute("/users", api.admin.SetUsers,
		"Create an MQTT user or replace its password, or do so for an array of up to 10,000 users",
		"No listener accepts stored users, a password file decides about the name, an old node is running, "+
			"or there are too many users or old passwords.")
	route(api, operation{
		scope: shared,
		right: operator.Provision, method: http.MethodPost, path: "/users/end-old",
		summary: "End the old passwords of up to 10,000 MQTT users, and disconnect the clients that use them",
		body:    userBody(users.MaxBatch + 1), timeout: actionTimeout,
		errors: causes{
			invalid: badName, conflict: "An old node is running.",
			unavailable: "The store or one of RocketMQ's brokers is unavailable. It is safe to repeat the request.",
		},
	}, func(ctx context.Context, in *request[UserNames]) (admin.EndedPasswords, error) {
		return api.admin.EndOldPasswords(ctx, in.Body.Usernames)
	})

	route(api, operation{
		scope: shared,
		right: operator.Provision, method: http.MethodDelete, path: "/users",
		summary: "Delete MQTT users on all nodes, and disconnect their clients",
		errors:  causes{invalid: badName, notFound: "None of the users exists.", conflict: notRevoked, unavailable: notShared},
	}, func(ctx context.Context, in *usersQuery) (admin.DeletedUsers, error) {
		return api.admin.DeleteUsers(ctx, in.Usernames)
	})
	route(api, operation{
		scope: shared,
		right: operator.Provision, method: http.MethodPost, path: "/users/delete",
		summary: "Delete up to 10,000 MQTT users, skipping unknown names",
		body:    userBody(users.MaxBatch + 1), timeout: actionTimeout,
		errors: causes{invalid: badName, conflict: notRevoked, unavailable: notShared},
	}, func(ctx context.Context, in *request[UserNames]) (admin.DeletedUsers, error) {
		return api.admin.DeleteUsersIfPresent(ctx, in.Body.Usernames)
	})
}

// rawRequest is the input of a handler that reads the body itself.
type rawRequest struct {
	r *http.Request
	w http.ResponseWriter
}

// Resolve implements huma.Resolver.
func (in *rawRequest) Resolve(ctx huma.Context) []error {
	in.r, in.w = humago.Unwrap(ctx)
	return nil
}

// usersSetter is Admin.SetUsers or Admin.AddUsers.
type usersSetter func(context.Context, []users.Change) ([]admin.UserResult, error)

func (api *API) setUsersRoute(path string, set usersSetter, summary, conflicts string) {
	document := api.huma.OpenAPI()
	schema := func(v any) *huma.Schema { return document.Components.Schemas.Schema(reflect.TypeOf(v), true, "") }
	oneOf := func(choices ...*huma.Schema) map[string]*huma.MediaType {
		return map[string]*huma.MediaType{"application/json": {Schema: &huma.Schema{OneOf: choices}}}
	}
	op := api.newOperation(operation{
		scope: shared,
		right: operator.Provision, method: http.MethodPost, path: path,
		summary: summary,
		body:    userBody(maxNewUserValues), timeout: actionTimeout,
		errors: causes{
			invalid:     "A name or a password is invalid, or a name appears twice.",
			conflict:    conflicts,
			unavailable: "The store is unavailable, and the change may or may not have been applied.",
		},
	})
	op.Responses["200"] = &huma.Response{
		Description: "One result for an object, and a list for an array.",
		Content:     oneOf(schema(admin.UserResult{}), schema(userResults{})),
	}
	register(api, op, func(ctx context.Context, in *rawRequest) (any, error) { return api.setUsers(ctx, in, set) })
	batch := &huma.Schema{Type: huma.TypeArray, Items: schema(NewUser{}), MaxItems: new(users.MaxBatch)}
	document.Paths[op.Path].Post.RequestBody = &huma.RequestBody{Required: true, Content: oneOf(schema(NewUser{}), batch)}
}

func (api *API) setUsers(ctx context.Context, in *rawRequest, set usersSetter) (any, error) {
	changes, isArray, problem := api.readUsers(in.w, in.r)
	if problem != nil {
		return nil, problem
	}
	size := int64(pendingRequestBytes)
	for _, c := range changes {
		size += int64(pendingUserBytes + len(c.Name) + len(c.Password))
	}
	budget := api.singleUsers
	if len(changes) > 1 {
		budget = api.userBatches
	}
	if !listen.Park(ctx) || !budget.tryAcquire(size) {
		return nil, busy(in.w, "no room for another pending request")
	}
	defer budget.release(size)
	results, err := set(ctx, changes)
	if err != nil {
		return nil, err
	}
	if isArray {
		return userResults{results}, nil
	}
	return results[0], nil
}
