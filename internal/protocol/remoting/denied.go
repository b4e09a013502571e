package remoting

import "strings"

// Denied is what access control refused.
type Denied struct {
	Resource string // Topic:fleet or Group:g as ACL 2.0 writes it, topic:fleet or group:g as ACL 1.0; "": none in particular
	Right    string // that the account lacks there, as the ACL writes it: see right; "": the account itself was not accepted
	Plain    bool   // ACL 1.0 (plain_acl.yml), of 4.x and 5.0 to 5.2
}

// Denied says what access control refused; false: e is another refusal.
func (e *ResponseError) Denied() (Denied, bool) {
	if e.Code == CodeSystemError {
		return e.deniedPlain()
	}
	if e.Code != CodeNoPermission {
		return Denied{}, false
	}
	if _, rest, ok := strings.Cut(e.Remark, " has no permission to access "); ok { // AclAuthorizationHandler
		resource, _, _ := strings.Cut(rest, " from ")
		return Denied{Resource: resource, Right: right(e.Request)}, true
	}
	for _, login := range []string{"username cannot be null", "check signature failed", " is not found", " not found.", " is disabled"} { // DefaultAuthenticationHandler, UserAuthorizationHandler
		if strings.Contains(e.Remark, login) {
			return Denied{}, true
		}
	}
	return Denied{}, false // the perm of a broker or topic
}

// deniedPlain is Denied for ACL 1.0, whose refusals are exceptions like any other (PlainPermissionManager).
func (e *ResponseError) deniedPlain() (Denied, bool) {
	_, why, ok := strings.Cut(e.Remark, "AclException: ")
	if !ok {
		return Denied{}, false
	}
	d := Denied{Plain: true}
	if strings.HasPrefix(why, "Need admin permission") {
		d.Right = "admin"
	} else if resource, ok := strings.CutPrefix(why, "No default permission for "); ok {
		d.Resource, _, _ = strings.Cut(resource, ",") // behind it is where the exception was thrown
		d.Right = strings.ToUpper(right(e.Request))
	}
	return d, true
}

// right is what ACL 2.0 asks for a kind of request, of topic and group alike (DefaultAuthorizationContextBuilder, and RocketMQAction of the requests' headers). Where one of
// several is enough, it is the one that is needed for others as well. ACL 1.0 knows Pub and Sub, and asks nothing where this is Get (PlainAccessValidator).
func right(request int32) string {
	switch request {
	case codeSendMessageV2, codeSendBatch:
		return "Pub"
	case codePullMessage, codeQueryOffset, codeUpdateOffset, codeHeartbeat, codeConsumerList:
		return "Sub"
	case codeCreateTopic:
		return "Create"
	case codeDeleteTopic:
		return "Delete"
	}
	return "Get" // offsets, messages by offset, configs of topics
}
