package hook

import (
	"encoding/base64"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// clientNames returns the placeholders that are available in every request.
func clientNames() []string {
	return []string{
		"clientid", "username", "username_or_null", "peerhost", "peerport", "sockport", "proto_name", "protocol",
		"mountpoint", "cert_common_name", "cert_subject", "cert_pem", "tags",
	}
}

func loginNames() []string {
	return append(clientNames(), "password", "password_or_null", "clean_session")
}

func aclNames() []string {
	return append(clientNames(), "action", "access", "acc", "permission", "topic", "routing_key", "qos", "retain", "share_group")
}

// clientValues returns the values for clientNames. ${mountpoint} is always empty, because this
// broker has no mountpoints.
func clientValues(o *Options, r *auth.Request) Values {
	v := Values{
		"clientid": r.ClientID, "username": r.Username, "username_or_null": quoteOrNull(r.Username, r.HasUsername),
		"peerhost": r.Remote.Addr().Unmap().String(), "peerport": strconv.Itoa(int(r.Remote.Port())),
		"sockport": strconv.Itoa(o.Ports[r.Listener]), "proto_name": "MQTT", "protocol": "mqtt",
		"cert_common_name": r.CommonName(), "tags": r.Tags,
	}
	if cert := r.Certificate(); cert != nil {
		// Despite the name, EMQX sends the DER form in Base64.
		v["cert_subject"], v["cert_pem"] = cert.Subject.String(), base64.StdEncoding.EncodeToString(cert.Raw)
	}
	return v
}

func quoteOrNull(s string, present bool) string {
	if !present {
		return "null"
	}
	return quoteJSON(s)
}

// addressGroup returns the fairLimiter group of a client without a verified user name. IPv6
// addresses are grouped by /64, because one host usually has a whole /64.
func addressGroup(r *auth.Request) string {
	addr := r.Remote.Addr().Unmap()
	if network, err := addr.Prefix(64); err == nil {
		return "address " + network.String()
	}
	return "address " + addr.String()
}
