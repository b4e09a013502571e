package api

import (
	"cmp"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// operation declares a route. Both its checks and its entry in the OpenAPI document are derived
// from it, so the documented roles are the ones that are enforced.
type operation struct {
	scope                 scope
	right                 operator.Right
	method, path, summary string

	// errors are the errors that the handler returns. allErrors adds the common ones.
	errors causes
	// timeout replaces writeTimeout for a slow handler. For DELETE, it defaults to actionTimeout.
	timeout time.Duration

	// notEmpty lists the optional parameters of a GET request that do more than filter a listing.
	// They must not be empty, like all parameters of the other methods.
	notEmpty []string

	// The limits of a JSON body, which default to defaultBody and maxBody.
	body     bodyLimit
	maxBytes int64

	// The media types of the request and response bodies of a streamRoute. consumes is empty if
	// there is no request body.
	consumes, produces string
}

func (o *operation) bodyLimit() bodyLimit { return cmp.Or(o.body, defaultBody()) }

// newOperation converts o to huma's form. Every route starts from it.
func (api *API) newOperation(o operation) huma.Operation {
	var roles []string
	for _, role := range []operator.Role{operator.Viewer, operator.Publisher, operator.Provisioner, operator.Operator} {
		if role.May(o.right) {
			roles = append(roles, string(role))
		}
	}
	op := huma.Operation{
		OperationID: strings.ToLower(o.method) + strings.ReplaceAll(o.path, "/", "-"), Method: o.method, Path: o.path, Summary: o.summary,
		Description: fmt.Sprintf("Requires the %s role.", strings.Join(roles, " or ")),
		Extensions:  map[string]any{"x-roles": roles},
		Security:    []map[string][]string{{"basic": {}}},
		Middlewares: huma.Middlewares{requireRight(o.right), o.checkQuery, readPlusSigns},
		Responses:   map[string]*huma.Response{"200": {Description: "OK"}},
	}
	api.applyScope(&op, o.scope)

	if o.method == http.MethodDelete {
		o.timeout = cmp.Or(o.timeout, actionTimeout)
	}
	if o.timeout != 0 {
		op.Middlewares = append(op.Middlewares, allowTime(o.timeout))
	}

	fault := api.huma.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[Fault](), true, "")
	content := map[string]*huma.MediaType{new(Fault).ContentType(""): {Schema: fault}}
	for status, description := range o.allErrors() {
		op.Responses[strconv.Itoa(status)] = &huma.Response{Description: description, Content: content}
	}
	op.Responses["default"] = &huma.Response{Description: "An unexpected error.", Content: content}
	return op
}

// causes maps an HTTP status to the reasons for it.
type causes map[int]string

// The statuses for the kinds of admin.Error.
const (
	invalid     = http.StatusBadRequest
	notFound    = http.StatusNotFound
	conflict    = http.StatusConflict
	unavailable = http.StatusServiceUnavailable
)

// The reasons that several operations share.
const (
	storeDown  = "The store is unavailable."
	badFilter  = "The filter is not a valid topic filter."
	badPage    = "The filter or the page cursor is invalid."
	noClient   = "The client is not connected and has no session."
	noDelayed  = "No such message is pending."
	noTransfer = "This node can neither export nor import."
	notShared  = "The change could not be saved, or has not reached the other nodes."
	noUsers    = "The node has not read the list of users yet."
	badName    = "A name is invalid."
	notRevoked = "An old node is running, or the users were deleted but a password file still admits one of them."
)

// allErrors returns every error response of the operation.
func (o *operation) allErrors() causes {
	all := causes{
		http.StatusUnauthorized: "The user name or the password is missing or wrong.",
		http.StatusForbidden: "The role does not allow this, the request is cross-site, " +
			"or it is remote and logins are not set up.",
		http.StatusMisdirectedRequest:  "Logins are not set up, and the Host header is not a loopback name.",
		http.StatusUnprocessableEntity: "A parameter or a field is unknown, missing, empty or out of range.",
		http.StatusTooManyRequests:     "There were too many failed logins.",
		http.StatusServiceUnavailable:  "The node is starting or stopping.",
	}
	add := func(more causes) {
		for status, description := range more {
			all[status] = strings.TrimSpace(all[status] + " " + description)
		}
	}

	if o.method == http.MethodPost && o.consumes == "" { // the body is JSON
		add(causes{
			http.StatusBadRequest:            "The body is missing or is not JSON.",
			http.StatusRequestEntityTooLarge: o.bodyLimit().cause,
			http.StatusUnsupportedMediaType:  "The Content-Type is not application/json.",
			http.StatusServiceUnavailable:    "Too many large requests are in flight.",
		})
	}
	if o.scope == selectedNodes {
		add(causes{notFound: "No node has this name or ID.", unavailable: "The selected node did not answer."})
	}
	add(o.errors)
	return all
}
