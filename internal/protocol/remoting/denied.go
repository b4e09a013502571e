package remoting

import "strings"

// Denied describes a request that access control has denied.
type Denied struct {
	// Resource is "Topic:fleet" or "Group:g" in ACL 2.0, and "topic:fleet" or "group:g" in ACL 1.0.
	// It is empty if no particular resource was named.
	Resource string
	// Permission is the missing permission, as the ACL spells it (see requiredPermission). It is
	// empty if authentication failed.
	Permission string
	Plain      bool // set for ACL 1.0 (plain_acl.yml), used by 4.x and 5.0 to 5.2
}

// Denied returns the details of an access control error. It returns false if e has another cause.
func (e *ResponseError) Denied() (Denied, bool) {
	if e.Code == CodeSystemError {
		return e.deniedPlain()
	}
	if e.Code != CodeNoPermission {
		return Denied{}, false
	}
	// AclAuthorizationHandler
	if _, rest, ok := strings.Cut(e.Remark, " has no permission to access "); ok {
		resource, _, _ := strings.Cut(rest, " from ")
		return Denied{Resource: resource, Permission: requiredPermission(e.Request)}, true
	}
	// DefaultAuthenticationHandler, UserAuthorizationHandler
	for _, authFailure := range []string{
		"username cannot be null", "check signature failed", " is not found", " not found.", " is disabled",
	} {
		if strings.Contains(e.Remark, authFailure) {
			return Denied{}, true
		}
	}
	return Denied{}, false // caused by the permissions (perm) of a broker or topic
}

// deniedPlain implements Denied for ACL 1.0, which reports denials as generic exceptions
// (PlainPermissionManager).
func (e *ResponseError) deniedPlain() (Denied, bool) {
	_, why, ok := strings.Cut(e.Remark, "AclException: ")
	if !ok {
		return Denied{}, false
	}
	d := Denied{Plain: true}
	if strings.HasPrefix(why, "Need admin permission") {
		d.Permission = "admin"
	} else if resource, ok := strings.CutPrefix(why, "No default permission for "); ok {
		// The location of the exception follows the comma.
		d.Resource, _, _ = strings.Cut(resource, ",")
		d.Permission = strings.ToUpper(requiredPermission(e.Request))
	}
	return d, true
}

// requiredPermission returns the permission that ACL 2.0 requires for a request code, on both the
// topic and the group (see DefaultAuthorizationContextBuilder, and RocketMQAction on the request
// headers). If any of several permissions would do, it returns the one that other requests need
// too. ACL 1.0 only has Pub and Sub, and requires no permission for the requests that need Get in
// ACL 2.0 (PlainAccessValidator).
func requiredPermission(request int32) string {
	switch request {
	case codeSendMessageV2, codeSendBatch:
		return "Pub"
	case codePullMessage, codeQueryOffset, codeUpdateOffset, codeHeartbeat, codeConsumerList:
		return "Sub"
	case codeCreateTopic:
		return "Create"
	}
	return "Get" // offsets, messages by offset, and topic configurations
}
