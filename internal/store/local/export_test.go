package local

import (
	"log/slog"
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// RaiseFloor stores the floor that version 0.3 chose when all kept messages were in flight.
func (s *Store) RaiseFloor() error {
	k := *s.kept.Load()
	k.floor = k.first
	s.topics.kept.Trim(map[store.Queue]int64{0: k.floor})
	return s.view.commitLogStart(&k)
}

// MeasureView inspects the view as a repair does. It returns the total from which the repair
// computes its progress, and the bytes that it would really copy.
func MeasureView(o Options) (total, copied int64, err error) {
	o.Logger, o.Step = slog.New(slog.DiscardHandler), func(string) {}
	v := viewRepair{repairEnv: repairEnv{dir: newDataDir(&o), opts: &o}}
	// A log that starts after the end of the view makes the view readable, but defective.
	if err := v.inspect(segments{{base: math.MaxInt64}}); err != nil {
		return 0, 0, err
	}
	err = v.remains.Each(func(key, value []byte) error {
		copied += int64(len(key) + len(value))
		return nil
	})
	return v.bytes, copied, err
}

// MeasureValues returns the size of the largest value in the view, and the total size of the
// fragments of retained and delayed messages.
func (s *Store) MeasureValues() (largest, fragments int, err error) {
	err = kv.Range(s.view.db, nil, nil, func(key, value []byte) error {
		largest = max(largest, len(value))
		if key[0] == keyFragment || key[0] == keyDelayedFragment {
			fragments += len(value)
		}
		return nil
	})
	return largest, fragments, err
}
