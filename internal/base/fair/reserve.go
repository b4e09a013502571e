package fair

// A stored resource is counted only after its write, and on another node even later. A user could
// take everything at once if all of its requests were checked against the same counts.

// Window returns how much a user with the given Room may have in flight. Its writes slow down as it
// nears its share, which gives the other nodes of a cluster time to count them.
func Window(room int64) int64 { return room / 16 }

// Reserve is Check for a write that adds n units to a resource with the given limit. It waits while
// the user's own earlier writes fill its Window. Unless it fails, the caller must call Release once
// the write has been counted or has failed.
func (u *Usage) Reserve(user string, n, limit int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.reserved == nil {
		u.reserved, u.released.L = map[string]int64{}, &u.mu
	}

	for {
		room, err := u.checkLocked(user, n, limit-u.total)
		if err != nil {
			return err
		}
		if inFlight := u.reserved[user]; inFlight == 0 || inFlight+n <= Window(room) {
			u.reserved[user] += n
			return nil
		}
		u.released.Wait()
	}
}

// Release ends a reservation.
func (u *Usage) Release(user string, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reserved[user] -= n
	if u.reserved[user] == 0 {
		delete(u.reserved, user)
	}
	u.released.Broadcast()
}
