package sessions

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w connectWindow
		after := func(d time.Duration) func() time.Time { return func() time.Time { return time.Now().Add(d) } }
		const lagging, surplus = 2 * maxLag, 100
		for range minConnects + surplus {
			w.enter(0, nil)
		}
		admitted := make(chan int, 5)
		for i := range cap(admitted) {
			go func() {
				if w.enter(lagging, after(time.Hour)) {
					admitted <- i
				}
			}()
			synctest.Wait()
		}
		expect := func(when string, want ...int) {
			t.Helper()
			var got []int
			for synctest.Wait(); len(admitted) > 0; {
				got = append(got, <-admitted)
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s: admitted %v, want %v", when, got, want)
			}
		}
		if w.enter(lagging, after(time.Second)) {
			t.Error("a CONNECT entered a full window")
		}
		for range surplus {
			w.leave(lagging)
		}
		expect("while the window shrinks")
		w.leave(lagging)
		expect("at the minimum", 4)
		w.leave(0)
		expect("without lag", 2, 3)
		for range minConnects + 3 {
			w.leave(0)
		}
		expect("at the end", 0, 1)
		for range surplus {
			if !w.enter(0, after(time.Second)) {
				t.Fatal("the limit has outlived the overload")
			}
		}
	})
}
