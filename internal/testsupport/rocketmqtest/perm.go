package rocketmqtest

import (
	"context"
	"strconv"
)

const (
	wipeWritePerm = 205 // RequestCode.WIPE_WRITE_PERM_OF_BROKER
	addWritePerm  = 327 // RequestCode.ADD_WRITE_PERM_OF_BROKER
)

// SetPermission changes the brokerPermission of a running broker: 6 is read-write, 4 is read-only,
// and 2 is write-only. When SetPermission returns, the name server has the new value.
func (b *Broker) SetPermission(ctx context.Context, perm int) error {
	b.Conf("brokerPermission", strconv.Itoa(perm))
	return b.register(ctx)
}

// SetWritableAtNameServer revokes or restores the write permission of all of the broker's topics in
// the name server's routes. The broker is not informed.
func (b *Broker) SetWritableAtNameServer(ctx context.Context, write bool) error {
	code := wipeWritePerm
	if write {
		code = addWritePerm
	}
	return b.c.command(ctx, b.c.Namesrv(), code, map[string]string{"brokerName": b.conf["brokerName"]})
}
