package sessionlog

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// droppingLog is a Log that discards every record.
type droppingLog struct{}

func (droppingLog) Append(int, []byte)    {}
func (droppingLog) Unavailable(int) error { return nil }

// A full disk fails the view and is reported once. Later reads return the error, and Close does not
// hang.
func TestFullDisk(t *testing.T) {
	var full atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return syscall.ENOSPC
		}
		return nil
	}))
	failures := make(chan error, 2)
	c, err := Open(Options{Dir: "view", FS: fs, Queues: 1, Log: droppingLog{}, Failed: func(err error) { failures <- err }})
	if err != nil {
		t.Fatal(err)
	}
	connect := func(offset int64, client string) error {
		r := record{kind: kindConnect, node: 7, seq: uint64(offset), base: none, key: client}
		r.body = view.AppendChange(nil, &store.Change{Kind: store.Connect, Client: client, Expiry: 60})
		return c.Read(0, []Entry{{Offset: offset, Time: 1, Data: r.append(nil)}}, offset+1, nil)
	}
	if err := connect(0, "before"); err != nil {
		t.Fatal(err)
	}
	full.Store(true)
	if err := c.Flush(); err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("flush: %v", err)
	}
	if err := <-failures; !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Failed was called with %v, want ENOSPC", err)
	}
	if err := connect(1, "after"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Read after the failure returned %v, want ENOSPC", err)
	}
	if err := c.Close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("close: %v", err)
	}
	select {
	case err := <-failures:
		t.Errorf("Failed was called a second time: %v", err)
	default:
	}
	if _, err := c.Load("before"); !errors.Is(err, store.ErrClosed) {
		t.Errorf("Load after Close returned %v, want ErrClosed", err)
	}
}
