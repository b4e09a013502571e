package metrics

// problemFamily gets its series from the collector instead of a Snapshot, because problems are
// derived from snapshots, and a starting node has problems but no snapshot.
const problemFamily = "problem"

// Certificate is a certificate chain that the node presents.
type Certificate struct {
	Key    string // the configuration key of its file
	Expiry int64  // in Unix seconds
}

func nodeHealth() []family {
	return []family{
		labeled(gauge, problemFamily, "name", func(*Sources, put) {},
			"1 for each kind of problem that rocketmqtt status shows. The series ends with the problem. "+
				"docs/reference/problems.md lists the names."),
		labeled(gauge, "certificate_expiry_timestamp_seconds", "key", func(s *Sources, p put) {
			for _, c := range s.Certificates {
				p(c.Expiry, c.Key)
			}
		}, "When a certificate that the node presents expires, or a CA in its chain if that is earlier. "+
			"KEY is the setting that names the file, such as sslServerCertFile."),
	}
}
