package fair

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
)

// fill lets the users take units in turn until all are refused.
func fill(u *Usage, limit int64, users ...string) {
	for more := true; more; {
		more = false
		for _, user := range users {
			if u.Check(user, 1, limit-u.Total()) == nil {
				u.Add(user, 1)
				more = true
			}
		}
	}
}

func fleet(n int) (users []string) {
	for i := range n {
		users = append(users, fmt.Sprint("device-", i))
	}
	return users
}

func TestRoomAppliesTheRuleToEachUnit(t *testing.T) {
	for held := range int64(50) {
		for free := int64(-2); free < 50; free++ {
			var want int64
			for held+want < 4*(free-want) {
				want++
			}
			if got := Room(held, free); got != want {
				t.Fatalf("Room(%d, %d) = %d, want %d", held, free, got, want)
			}
		}
	}
}

func TestGreedyUsersLeaveRoom(t *testing.T) {
	var u Usage
	for i, want := range []int64{800, 960, 992} {
		fill(&u, 1000, fmt.Sprint(i))
		if u.Total() != want {
			t.Errorf("%d users hold %d, want %d", i+1, u.Total(), want)
		}
	}
	for _, user := range append(fleet(100_000), Nobody) {
		if err := u.Check(user, 1, 8); err != nil {
			t.Fatalf("%q: %v", user, err)
		}
	}
}

func TestEqualUsersFillTheLimit(t *testing.T) {
	for _, users := range []int{100, 20_000} {
		for _, limit := range []int64{100, 1000, 50_000} {
			var u Usage
			fill(&u, limit, fleet(users)...)
			if u.Total() < limit*99/100 || u.Total() > limit {
				t.Errorf("%d users hold %d of %d", users, u.Total(), limit)
			}
		}
	}
}

func TestLargest(t *testing.T) {
	var u Usage
	expect := func(want string) {
		t.Helper()
		if got := HolderIn(u.Largest("it").Attach(ErrShare)).Clause(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, user := range fleet(1000) {
		u.Add(user, 1)
	}
	u.Add(Nobody, 5000)
	expect("")

	u.Add("", 1000)
	u.Add("a\nb", 3000)
	expect(`; user "a\nb" holds 30% of it`)
	u.Add("a\nb", -3000)
	expect("; anonymous clients hold 14% of it")
}

func TestReserveWaitsOnlyForTheSameUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u Usage
		results := make(chan error, 4)
		for _, user := range []string{"pump", "pump", "pump", "meter"} {
			go func() { results <- u.Reserve(user, 5, 10) }()
		}
		synctest.Wait()
		if len(results) != 2 || errors.Join(<-results, <-results) != nil {
			t.Fatal("want one reservation for each user")
		}

		u.Release("meter", 5)
		u.Release("pump", 5) // its write has failed
		if err := <-results; err != nil {
			t.Fatal(err)
		}
		u.Add("pump", 5)
		u.Release("pump", 5)
		if err := <-results; !errors.Is(err, ErrShare) || len(u.reserved) > 0 {
			t.Errorf("got %v, with the reservations %v", err, u.reserved)
		}
	})
}
