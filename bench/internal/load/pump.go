package load

import "time"

// pump lets the publishers send. It reports whether any of them could send again immediately.
func (f *flow) pump() (more bool, err error) {
	if f.spec.Rate > 0 {
		return f.pumpRate()
	}
	allowed := f.allowed()
	if allowed == 0 {
		return false, nil
	}
	share := min(max(allowed/len(f.pubs), 1), burst)
	if f.spec.Unbatched {
		share = 1
	}
	for range f.pubs {
		p := f.pubs[f.turn]
		f.turn++
		if f.turn == len(f.pubs) {
			f.turn = 0
		}
		if !p.canSend(f.spec.QoS) {
			continue
		}
		n := f.fill(p, min(share, allowed))
		allowed -= n
		if err := f.flush(p.conn); err != nil {
			return false, err
		}
		more = more || (n == share && allowed > 0 && p.canSend(f.spec.QoS))
		if allowed == 0 {
			break
		}
	}
	return more, nil
}

// allowed returns how many messages all publishers together may send now. A few messages are not
// worth a system call, so it returns 0 until an eighth of Spec.Credit is available.
func (f *flow) allowed() int {
	left := 1 << 30
	if f.spec.Total > 0 {
		left = f.spec.Total - int(f.sent)
	}
	if f.spec.Credit == 0 || f.fan == 0 {
		return left
	}
	inFlight := (f.expected - f.received - f.result.Lost + f.fan - 1) / f.fan
	n := f.spec.Credit - int(inFlight)
	if n < max(f.spec.Credit/8, 1) {
		return 0
	}
	return min(n, left)
}

// fill queues up to n messages for a publisher, as many as its window and buffer allow.
func (f *flow) fill(p *publisher, n int) (made int) {
	at := f.now()
	for made < n && p.canSend(f.spec.QoS) {
		p.publish(f.spec.QoS, at)
		made++
	}
	f.count(made)
	return made
}

func (f *flow) count(made int) {
	f.sent += uint64(made)
	f.expected += uint64(made) * f.fan
	if f.begin > 0 && !f.measured {
		f.result.Sent += uint64(made)
	}
}

// pumpRate sends the messages whose scheduled time has passed. Each message carries its scheduled
// time rather than the actual send time. If the broker stalls the generator, the delay therefore
// counts toward the broker's latency, which avoids coordinated omission.
func (f *flow) pumpRate() (more bool, err error) {
	period := float64(time.Second) / f.spec.Rate
	now := f.now()
	for blocked := 0; blocked < len(f.pubs); {
		at := f.started + int64(float64(f.sent)*period)
		if at > now {
			break
		}
		p := f.pubs[f.turn]
		f.turn = (f.turn + 1) % len(f.pubs)
		if !p.canSend(f.spec.QoS) {
			blocked++
			continue
		}
		blocked = 0
		p.publish(f.spec.QoS, at)
		f.count(1)
		if f.begin > 0 {
			f.result.Behind.Add(time.Duration(now - at))
		}
	}
	for _, p := range f.pubs {
		if err := f.flush(p.conn); err != nil {
			return false, err
		}
	}
	return false, nil
}
