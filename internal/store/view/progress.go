package view

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// progress is a session's stored delivery state, as of its last Progress or Detach change.
type progress struct {
	cursor   []store.Position
	sentUpTo []store.Position // from the last Detach
	follows  bool
	at       int64 // offset of the change; only later checkpoints apply
	inflight []store.Inflight

	sentEarly []store.Position // from the last Detach; omitted if empty
}

func (p *progress) encode(b []byte) []byte {
	b = binary.AppendUvarint(b, bit(p.follows, 1)|bit(len(p.sentEarly) > 0, 2))
	b = binary.AppendVarint(b, p.at)
	b = AppendPositions(b, p.cursor)
	b = AppendPositions(b, p.sentUpTo)
	if len(p.sentEarly) > 0 {
		b = AppendPositions(b, p.sentEarly)
	}
	return appendInflight(b, p.inflight)
}

func (p *progress) read(d *Decoder) {
	flags := d.Uint()
	p.follows = flags&1 != 0
	p.at = d.Int()
	p.cursor = d.Positions()
	p.sentUpTo = d.Positions()
	if flags&2 != 0 {
		p.sentEarly = d.Positions()
	}
	p.inflight = d.inflight()
}

// resolve advances the cursor to the last checkpoint of the session's run, if the session follows
// checkpoints and that checkpoint is newer than p.
func (p *progress) resolve(r pebble.Reader, h *Head) error {
	if !h.Connected || !p.follows {
		return nil
	}
	c, err := checkpointOf(r, h.Run)
	if err == nil && c.at > p.at {
		p.cursor = merge(p.cursor, c.cursor, func(a, b int64) int64 { return max(a, b) })
	}
	return err
}

// putProgress stores the state from a Progress or Detach change. It keeps only the QoS 1 entries of
// p.inflight, because QoS 2 messages are tracked by their own changes.
func (t *Txn) putProgress(client string, p *progress) error {
	p.at = t.rec.Offset
	var list []store.Inflight // a new slice, because p.inflight belongs to the caller
	for i := range p.inflight {
		if p.inflight[i].QoS == 1 {
			list = append(list, p.inflight[i])
		}
	}
	p.inflight = list
	return t.Set(sessionKey(client, partProgress), p.encode(nil))
}
