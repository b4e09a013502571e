package events

import (
	"encoding/json"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// maxReason limits Body.Reason, which a client can supply. It is in bytes.
const maxReason = 256

// Body is the JSON payload of an event. Fields that do not apply are omitted.
type Body struct {
	Event    string `json:"event"` // "connect" or "disconnect"
	ClientID string `json:"clientId"`
	Username string `json:"username,omitempty"` // the authenticated user, who owns the session

	Node     string `json:"node"`     // the localAddress setting, or else the host name
	RemoteIP string `json:"remoteIp"` // the address of the client, or of a load balancer
	Listener string `json:"listener"` // tcp, tls, ws, wss
	Protocol int    `json:"protocol"` // 3 for MQTT 3.1, 4 for 3.1.1, 5 for 5.0

	Timestamp   int64 `json:"timestamp"`   // Unix milliseconds
	ConnectedAt int64 `json:"connectedAt"` // when the connection was accepted, in Unix milliseconds

	CleanStart *bool `json:"cleanStart,omitempty"` // connect only; Clean Session in MQTT 3
	// connect only; true if a session was resumed
	SessionPresent *bool  `json:"sessionPresent,omitempty"`
	SessionExpiry  uint32 `json:"sessionExpiry"` // in seconds; 4294967295 means never

	// disconnect only; "client", "server" or "network"
	By string `json:"by,omitempty"`
	// disconnect only; the MQTT 5 reason code, for any version; omitted for "network"
	ReasonCode *int `json:"reasonCode,omitempty"`
	// disconnect only; a description of at most 256 bytes
	Reason string `json:"reason,omitempty"`

	*Totals // disconnect only; nil after a crash
}

// Totals is session.Totals with the field names that the API uses for the same figures.
type Totals struct {
	Received      int64 `json:"received"`
	Sent          int64 `json:"sent"`
	ReceivedBytes int64 `json:"receivedBytes"`
	SentBytes     int64 `json:"sentBytes"`
}

// body returns the JSON payload for e.
func body(e *session.Event, node string) []byte {
	b := Body{
		Event: "connect", ClientID: e.Client, Username: e.Principal,
		Node: node, RemoteIP: e.Peer.Addr.Addr().Unmap().String(), Listener: e.Peer.Listener, Protocol: int(e.Version),
		Timestamp: e.At, ConnectedAt: e.Connected, SessionExpiry: e.Expiry,
	}
	if e.Kind == session.Connected {
		b.CleanStart, b.SessionPresent = &e.Clean, &e.Present
	} else {
		b.Event = "disconnect"
		b.end(&e.Ending)
	}
	if e.HasTotals {
		b.Totals = (*Totals)(&e.Totals)
	}
	out, _ := json.Marshal(b) // cannot fail for strings and numbers
	return out
}

func (b *Body) end(e *session.Ending) {
	b.By, b.Reason = [...]string{
		session.Network: "network", session.ByClient: "client", session.ByServer: "server",
	}[e.By], textutil.Truncate(e.Reason, maxReason)
	if e.By != session.Network {
		b.ReasonCode = new(int(e.Code))
	}
}
