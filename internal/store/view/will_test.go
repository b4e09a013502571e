package view

import (
	"bytes"
	"encoding/binary"
	"math"
	"reflect"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A will's listener changes only flag bits that older versions do not read.
func TestWillListenerIsCompatible(t *testing.T) {
	w := &store.Will{ID: 7, Topic: "t", Payload: []byte("p"), Forward: []byte("f"), QoS: 1, Granted: true}
	old := []byte{0x23, 7, 0, 0, 1, 't', 1, 'p', 1, 'f'}
	if got := AppendWill(nil, w); !bytes.Equal(got, old) {
		t.Errorf("without a listener: %x, want %x", got, old)
	}
	w.Listener = math.MaxUint32
	b := AppendWill(nil, w)
	if flags, n := binary.Uvarint(b); flags&0x3FF != 0x23 || !bytes.Equal(b[n:], old[1:]) {
		t.Errorf("with a listener: %x", b)
	}
	if got := (&Decoder{B: b}).Will(); !reflect.DeepEqual(got, w) {
		t.Errorf("got %+v, want %+v", got, w)
	}
}
