package admin

import (
	"slices"
	"strings"
)

// limitScope says whose connections count toward a limit.
type limitScope int

const (
	noLimit limitScope = iota
	// limitOfNode includes a user's share of such a limit, and the limit of a listener.
	limitOfNode
	limitOfUser
	limitOfAddress
)

// connectionLimits has the limits that each node applies to its own connections, by their keys. It
// omits maxSessions, which holds for the whole cluster, and the limits of the queues for CONNECTs,
// which failed logins and a slow store also fill.
var connectionLimits = map[string]limitScope{
	"maxConn": limitOfNode, "memoryLimit": limitOfNode, "LimitNOFILE": limitOfNode,
	"maxConnPerUser": limitOfUser, "maxConnectRatePerUser": limitOfUser,
	"maxConnPerAddress": limitOfAddress, "maxConnectRatePerAddress": limitOfAddress,
}

// reachedLimit returns the key of the connection limit for which a CONNECT was refused, or noLimit
// for any other event. It reads the field "key", which the events of version 0.7 have too.
func (e *Event) reachedLimit() (key string, _ limitScope) {
	i := slices.IndexFunc(e.Fields, func(f EventField) bool { return f.Name == "key" })
	if i < 0 || !e.IsRefusedConnect() {
		return "", noLimit
	}

	key = e.Fields[i].Value
	withoutListener := key[strings.LastIndexByte(key, '.')+1:] // as in listener.NAME.maxConn
	return key, connectionLimits[withoutListener]
}
