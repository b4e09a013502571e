package api

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// newOperation returns an operation that requires the given right. Every route starts from it, so
// the roles in the OpenAPI document are the ones that are enforced.
func (api *API) newOperation(right operator.Right, method, path, summary string) huma.Operation {
	var roles []string
	for _, role := range []operator.Role{operator.Viewer, operator.Publisher, operator.Provisioner, operator.Operator} {
		if role.May(right) {
			roles = append(roles, string(role))
		}
	}
	op := huma.Operation{
		OperationID: strings.ToLower(method) + strings.ReplaceAll(path, "/", "-"), Method: method, Path: path, Summary: summary,
		Description: fmt.Sprintf("Requires the %s role.", strings.Join(roles, " or ")),
		Extensions:  map[string]any{"x-roles": roles},
		Security:    []map[string][]string{{"basic": {}}},
		Middlewares: huma.Middlewares{requireRight(right), readPlusSigns},
		Responses:   map[string]*huma.Response{},
	}
	fault := api.huma.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[Fault](), true, "")
	content := map[string]*huma.MediaType{new(Fault).ContentType(""): {Schema: fault}}
	for status, description := range failures(method + " " + path) {
		op.Responses[strconv.Itoa(status)] = &huma.Response{Description: description, Content: content}
	}
	op.Responses["default"] = &huma.Response{Description: "An unexpected error.", Content: content}
	return op
}

// causes maps an HTTP status to the reasons for it.
type causes map[int]string

// failures returns the error responses of an operation, which is named like "GET /client".
func failures(operation string) causes {
	all := causes{
		http.StatusUnauthorized: "The user name or the password is missing or wrong.",
		http.StatusForbidden: "The role does not allow this, the request is cross-site, " +
			"or it is remote and logins are not set up.",
		http.StatusMisdirectedRequest:  "Logins are not set up, and the Host header is not a loopback name.",
		http.StatusUnprocessableEntity: "A parameter or a field is unknown, missing or out of range.",
		http.StatusTooManyRequests:     "There were too many failed logins.",
		http.StatusServiceUnavailable:  "The node is starting or stopping.",
	}
	own := causes{}
	// the body is JSON
	if strings.HasPrefix(operation, http.MethodPost) && !strings.HasSuffix(operation, "/import") {
		maps.Copy(all, causes{
			http.StatusBadRequest:            "The body is missing or is not JSON.",
			http.StatusRequestEntityTooLarge: "The body has more than 4 MiB or 4,096 JSON values.",
			http.StatusUnsupportedMediaType:  "The Content-Type is not application/json.",
		})
		own[http.StatusServiceUnavailable] = "Too many large requests are in flight."
		if strings.HasPrefix(operation, "POST /users") {
			all[http.StatusRequestEntityTooLarge] = "The body has more than 4 MiB or 10,000 users."
		}
	}
	for _, more := range []causes{own, ownFailures()[operation]} {
		for status, description := range more {
			all[status] = strings.TrimSpace(all[status] + " " + description)
		}
	}
	return all
}

// ownFailures lists the errors that the handlers of the operations return.
func ownFailures() map[string]causes {
	const (
		invalid, notFound, conflict, unavailable = 400, 404, 409, 503

		storeDown  = "The store is unavailable."
		badFilter  = "The filter is not a valid topic filter."
		badPage    = "The filter or the page cursor is invalid."
		badTopic   = "The topic has a wildcard or is otherwise invalid."
		noClient   = "The client is not connected and has no session."
		noDelayed  = "No such message is pending."
		busy       = "Another export or import is running."
		noTransfer = "This node can neither export nor import."
		notShared  = "The change could not be saved, or has not reached the other nodes."
		noUsers    = "The node has not read the list of users yet."
		badName    = "A name is invalid."
		notRevoked = "An old node is running, or the users were deleted but a password file still admits one of them."
	)
	return map[string]causes{
		"GET /clients":        {invalid: "A filter or the page cursor is invalid.", unavailable: storeDown},
		"GET /client":         {notFound: noClient, unavailable: storeDown},
		"GET /client/backlog": {notFound: noClient, conflict: "The client is connected.", unavailable: storeDown},
		"POST /client/disconnect": {
			notFound: noClient, conflict: "The client is offline or connected to another node.", unavailable: storeDown,
		},
		"DELETE /client":        {notFound: noClient, conflict: "The client is connected to another node.", unavailable: storeDown},
		"GET /groups":           {unavailable: storeDown},
		"GET /queues":           {invalid: "The topic is an unescaped plus sign."},
		"GET /explain":          {invalid: "Both parameters are missing, or the topic is invalid.", unavailable: storeDown},
		"GET /topics":           {invalid: "The prefix is invalid."},
		"GET /topic":            {invalid: "The name has an unescaped plus sign as a level."},
		"GET /retained":         {invalid: badPage, unavailable: storeDown},
		"GET /retained/count":   {invalid: badFilter, unavailable: storeDown},
		"DELETE /retained":      {invalid: badFilter, conflict: "The number of messages differs from expect.", unavailable: storeDown},
		"GET /messages":         {invalid: badFilter, unavailable: "Too many filters are being watched. " + storeDown},
		"GET /messages/history": {invalid: badPage, unavailable: storeDown},
		"GET /payload":          {invalid: badTopic, notFound: "The node does not have the message.", unavailable: storeDown},
		"POST /publish": {
			invalid: "The topic, the payload or a property is invalid.", unavailable: "The store refused the message.",
		},
		"POST /request": {
			invalid:     "A topic, the payload or a property is invalid.",
			conflict:    "Another request with anyReply is waiting for the same reply. The command was not sent.",
			unavailable: "Too many requests are waiting, or the store refused the command. See mayHaveArrived.",

			http.StatusRequestEntityTooLarge: "For this operation, the limit is 64 KiB.",
			http.StatusGatewayTimeout:        "No reply arrived in time, and the command has expired. See mayHaveArrived.",
		},
		"GET /receipt": {invalid: "The position is invalid.", unavailable: storeDown},
		"POST /retire": {
			invalid: "The node does not run on RocketMQ.", notFound: "The name servers list no such broker.",
			conflict:    "An old node is running, this node keeps no retained messages, or the target is missing or unsuitable.",
			unavailable: "A broker or a node did not answer.",
		},
		"POST /rewind": {
			invalid: "The time is malformed or in the future.", notFound: "There is no such persistent session, group, bridge or webhook.",
			conflict:    "The session has no subscription to move, its will is about to be published, or its client keeps reconnecting.",
			unavailable: storeDown,
		},
		"DELETE /bridge/set-aside": {
			invalid: badFilter, notFound: "This node has no such bridge.", conflict: "This node is not running the bridge.",
		},
		"POST /follow":   {invalid: "The rule is empty or invalid, or too many traces are active."},
		"DELETE /follow": {invalid: "The filter has an unescaped plus sign as a level."},
		"POST /bans": {
			invalid: "The value or the reason is invalid.", conflict: "There are too many bans.", unavailable: notShared,
		},
		"GET /users": {unavailable: noUsers},
		"GET /user":  {notFound: "There is no such user.", unavailable: noUsers},
		"POST /users/import": {
			invalid: "The file has an unknown format or an invalid row, or is larger than 512 MiB.", notFound: noTransfer,
			conflict:    "No listener accepts stored users, there are too many users, or an old node or another import is running.",
			unavailable: "The store is unavailable, or the disk has no room for a copy of the file.",
		},
		"POST /users": {
			invalid: "A name or a password is invalid, or a name appears twice.",
			conflict: "No listener accepts stored users, a password file has the name, an old node is running, " +
				"or there are too many users or old passwords.",
			unavailable: "The store is unavailable, and the change may or may not have been applied.",
		},
		"DELETE /users":           {invalid: badName, notFound: "None of the users exists.", conflict: notRevoked, unavailable: notShared},
		"POST /users/delete":      {invalid: badName, conflict: notRevoked, unavailable: notShared},
		"DELETE /bans":            {invalid: "The value is invalid.", notFound: "There is no such ban.", unavailable: notShared},
		"GET /delayed":            {invalid: badPage, unavailable: storeDown},
		"GET /delayed/count":      {invalid: badFilter, unavailable: storeDown},
		"DELETE /delayed":         {invalid: badFilter, conflict: "More messages match than expect allows.", unavailable: storeDown},
		"GET /delayed/message":    {notFound: noDelayed, unavailable: storeDown},
		"DELETE /delayed/message": {notFound: noDelayed, unavailable: storeDown},
		"GET /backup":             {invalid: "The node runs on RocketMQ, so it has no data of its own."},
		"GET /export":             {notFound: noTransfer, conflict: busy, unavailable: storeDown},
		"POST /import": {
			invalid: "The body is not an export.", notFound: noTransfer, unavailable: storeDown,
			conflict: "Another import or an old node is running, or the users in the file are not accepted or do not fit.",
		},
	}
}
