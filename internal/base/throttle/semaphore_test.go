package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, maxWaiting, timeout = 2, 50, 5 * time.Second
		sem := NewSemaphore(slots, maxWaiting)
		deadline := time.Now().Add(timeout)
		for range slots {
			if !sem.Enter(deadline) {
				t.Fatal("Enter failed although a slot is free")
			}
		}
		answers := make(chan bool, maxWaiting)
		for range maxWaiting {
			go func() { answers <- sem.Enter(deadline) }()
		}
		synctest.Wait()
		if sem.Enter(deadline) {
			t.Error("Enter succeeded although the queue is full")
		}
		sem.Leave()
		if !<-answers {
			t.Error("no waiter entered after Leave")
		}
		<-time.After(timeout)
		for range maxWaiting - 1 {
			if <-answers {
				t.Error("a waiter entered although no slot was freed")
			}
		}
		sem.Leave()
		if !sem.Enter(deadline) {
			t.Error("Enter did not take a free slot after the deadline")
		}
		if n := sem.Waiting(); n != 0 {
			t.Errorf("%d callers are still waiting", n)
		}
	})
}
