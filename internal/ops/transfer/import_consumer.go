package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A broker creates the sessions of its bridges and webhooks at startup, so they exist before an
// import. The file's messages are added to such a session, which keeps its filters and packet IDs.

// extendConsumer adds a backlog, whose carriers are durable, to the session of a consumer.
func (im *importer) extendConsumer(b *backlog) error {
	// A consumer that is working may be behind for a moment, or another node may attach it.
	const attempts, pause = 3, time.Second
	isBusy := func(err error) bool {
		return errors.Is(err, session.ErrBacklogPending) || errors.Is(err, session.ErrNoRecipient) || errors.Is(err, store.ErrTakenOver)
	}
	err := im.addToConsumer(b)
	for i := 1; i < attempts && isBusy(err); i++ {
		time.Sleep(pause)
		err = im.addToConsumer(b)
	}
	if isBusy(err) {
		im.leaveOut(aSession, b.owner, err.Error())
		return nil
	} else if err != nil {
		return fmt.Errorf("session %.200q: %w", b.owner, err)
	}
	return (&sessionWriter{importer: im, backlog: b}).finish()
}

func (im *importer) addToConsumer(b *backlog) error {
	id := offeredBridgeID(b.session)
	if b.stored == 0 && id == nil {
		return nil
	}
	release := im.Reserve(b.owner)
	if release == nil {
		return store.ErrTakenOver
	}
	defer release()
	old, err := im.Store.Load(b.owner)
	if err != nil || old == nil || !old.Kind().IsConsumer() {
		return cmp.Or(err, session.ErrNoRecipient)
	}

	if id != nil {
		if err := session.OfferBridgeID(im.Store, im.clock.Now, old, *id); err != nil || b.stored == 0 {
			return err
		}
	}
	return session.AddImported(context.Background(), im.Store, im.clock.Now, old, b.Imported)
}
