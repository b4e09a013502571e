package sessionlog

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// checkpointBuffer delays checkpoints until it is safe to publish them in one queue's heartbeats. A
// checkpoint (store.Checkpoint) is the common position of all of this node's sessions that are
// caught up. It may move past in-flight messages, which only the earlier changes record. It must
// therefore not be published until those changes have been read back.
//
// Changes are counted in two alternating generations, so that a steady stream of new changes cannot
// delay a checkpoint forever. writer.mu guards the buffer.
type checkpointBuffer struct {
	current []store.Position // the checkpoint that heartbeats may publish
	// next replaces the current checkpoint once all changes of the previous generation have been
	// read back. It may be nil.
	next []store.Position
	// the newest checkpoint, which waits its turn after the next one; may be nil
	latest []store.Position

	generation int    // the generation of new changes, 0 or 1
	pending    [2]int // number of changes that have not been read back, by generation
}

// set schedules the checkpoint p for publication. The caller must not modify p afterwards.
func (v *checkpointBuffer) set(p []store.Position) {
	v.latest = p
	v.advance()
}

// addChange counts a new change and returns its generation.
func (v *checkpointBuffer) addChange() (generation int) {
	v.pending[v.generation]++
	return v.generation
}

// finishChange is called when a change of the given generation has been read back or abandoned.
func (v *checkpointBuffer) finishChange(generation int) {
	v.pending[generation]--
	v.advance()
}

func (v *checkpointBuffer) advance() {
	for {
		if v.next != nil && v.pending[1-v.generation] == 0 {
			v.current, v.next = v.next, nil
		}
		if v.next != nil || v.latest == nil {
			return
		}
		v.next, v.latest = v.latest, nil
		// the other generation has no pending changes, because the previous checkpoint became
		// current
		v.generation = 1 - v.generation
	}
}
