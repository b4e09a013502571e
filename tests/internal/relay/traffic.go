package relay

// Traffic counts what a node has read from RocketMQ.
type Traffic struct {
	Bytes int // of all responses, including their headers
	Pulls int // that were answered
}

// request is what the relay remembers of a request until its response arrives.
type request struct{ isPull, isChannel bool }

// TakeTraffic returns the traffic since the previous call, and the part of it that concerns the
// channel between the nodes.
func (r *Relay) TakeTraffic() (all, channel Traffic) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, channel = r.traffic, r.channelTraffic
	r.traffic, r.channelTraffic = Traffic{}, Traffic{}
	return all, channel
}

func (r *Relay) count(l *link, f frame, isResponse bool) {
	id := f.id()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !isResponse {
		l.requests[id] = request{isPull: f.isPull(), isChannel: f.names(r.channelTopic)}
		return
	}

	asked := l.requests[id]
	delete(l.requests, id)
	r.traffic.add(asked, f)
	if asked.isChannel {
		r.channelTraffic.add(asked, f)
	}
}

func (t *Traffic) add(asked request, response frame) {
	t.Bytes += len(response)
	if asked.isPull {
		t.Pulls++
	}
}
