package relay

// Traffic counts what a node has read from RocketMQ.
type Traffic struct {
	Bytes    int // of all responses, including their headers
	Requests int // that were answered
	Pulls    int // among them
	Ends     int // the requests for the end of a queue
}

// request is what the relay remembers of a request until its response arrives.
type request struct{ isPull, isEnd, isChannel bool }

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
		l.requests[id] = request{isPull: f.isPull(), isEnd: f.isMaxOffset(), isChannel: f.names(r.channelTopic)}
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
	t.Requests++
	if asked.isEnd {
		t.Ends++
	}
	if asked.isPull {
		t.Pulls++
	}
}
