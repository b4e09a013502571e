package rocketmqtest

import (
	"context"
	"fmt"
	"strconv"
)

const (
	wipeWritePerm = 205 // RequestCode.WIPE_WRITE_PERM_OF_BROKER
	addWritePerm  = 327 // RequestCode.ADD_WRITE_PERM_OF_BROKER
)

// Permit changes brokerPermission of a broker that runs: 6 is reading and writing, 4 reading, 2 writing. The name server knows when it returns.
func (b *Broker) Permit(ctx context.Context, perm int) error {
	b.Conf("brokerPermission", strconv.Itoa(perm))
	return b.register(ctx)
}

// PermitAtNameServer takes the right to write away from all topics that the broker has in the name server's routes, or gives it back. The broker does not know.
func (b *Broker) PermitAtNameServer(ctx context.Context, write bool) error {
	code := wipeWritePerm
	if write {
		code = addWritePerm
	}
	a, err := b.c.ask(ctx, b.c.Namesrv(), code, map[string]string{"brokerName": b.conf["brokerName"]}, nil)
	if err == nil && a.Code != 0 {
		err = fmt.Errorf("the name server answered %d: %s", a.Code, a.Remark)
	}
	return err
}
