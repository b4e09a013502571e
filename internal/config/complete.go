package config

import "cmp"

// complete applies the rules that involve several keys. It fills in defaults that depend on other
// keys, and rejects combinations that cannot work or are unsafe.
func (l *loader) complete(confDir string) {
	l.chooseStore()
	l.completeP2P()
	l.completeRocketMQ(confDir)
	l.completeFirstTopics()
	l.checkEventTopic()
	l.locateNamedListeners(confDir)
	l.closePlaintextPorts()
	l.checkQUICName()
	methodsValid := l.completeAuth(confDir)
	l.config.ACL.File = resolve(confDir, l.config.ACL.File)
	l.checkACLHook()
	l.completePredefinedListeners()
	l.completeNamedListeners(confDir)
	if methodsValid {
		l.checkMethods()
	}
	l.checkListeners()
	l.completeQueueQos0()
	l.completeOrigins()
	l.completePorts()
	l.checkPorts()
	l.completeConsole(confDir)
	l.completeTLS(confDir)
	l.completeMemory()
	l.completeHookConnections()
	l.completeProcess(confDir)
	l.completeBridges(confDir)
	l.completeWebhooks(confDir)
	l.checkSizes()
}

// completeP2P enables point-to-point (p2p) topics by default on RocketMQ, because the installation
// may be migrating from the Java proxy, which always supports them.
func (l *loader) completeP2P() {
	if c := l.config; !l.isSet("p2p") {
		c.Topics.P2P = c.Store.Type == StoreRocketMQ
		l.reasons["p2p"] = "default: store=" + c.Store.Type
	}
}

// checkEventTopic ensures that client events do not share a RocketMQ topic with the messages that
// clients publish.
func (l *loader) checkEventTopic() {
	c := l.config
	if c.Topics.ClientEvents != "" && c.Topics.ClientEvents == c.RocketMQ.DefaultTopic {
		l.fail("%s and %s are both %s: client events and client messages need separate topics",
			l.withSource("clientEventTopic"), l.withSource("defaultTopic"), c.RocketMQ.DefaultTopic)
	}
}

// completePorts turns off the ports of disabled features.
func (l *loader) completePorts() {
	c := l.config
	if !c.TLS.Enabled {
		c.Listeners.TLS.Port, c.Listeners.WSS.Port = Off, Off
		l.reasons["mqttTlsPort"], l.reasons["mqttWssPort"] = "enableTlsSever is false", "enableTlsSever is false"
	}
	if !c.Metrics.Enabled {
		c.Metrics.Port, l.reasons["exporterPort"] = Off, "enablePrometheus is false"
	}
}

// completeTLS resolves the paths of the TLS files, and checks that sslCaCertFile is set if another
// key needs it.
func (l *loader) completeTLS(confDir string) {
	c := l.config
	c.TLS.CertFile, c.TLS.KeyFile, c.TLS.ClientCAFile = resolve(confDir, c.TLS.CertFile), resolve(confDir,
		c.TLS.KeyFile), resolve(confDir, c.TLS.ClientCAFile)
	for _, path := range []*string{&c.TLS.CRLFile, &c.HTTP.TLS.CAFile, &c.HTTP.TLS.CertFile, &c.HTTP.TLS.KeyFile} {
		*path = resolve(confDir, *path)
	}
	if (c.HTTP.TLS.CertFile == "") != (c.HTTP.TLS.KeyFile == "") {
		l.fail("httpCertFile and httpKeyFile must be set together")
	}
	if !c.TLS.Enabled && !c.servesQUIC() {
		return
	}
	if c.TLS.RequireClientCert && c.TLS.ClientCAFile == "" {
		l.fail("%s: set sslCaCertFile to the CAs that issue client certificates", l.withSource("needClientAuth"))
		return
	}
	if c.TLS.CRLFile != "" && c.TLS.ClientCAFile == "" {
		l.fail("%s: set sslCaCertFile to the CAs that issue client certificates", l.withSource("sslCrlFile"))
	}
}

// plannedSegment returns the size of a segment, and whether the operator's settings imply it.
func (l *loader) plannedSegment() (size int64, planned bool) {
	s := &l.config.Store
	if s.SegmentSize == Auto { // it adapts to retentionBytes, so any size that would do is enough
		return max(min(128<<20, cmp.Or(s.RetentionBytes/2, 128<<20)), 1<<20), s.RetentionBytes > 0
	}
	return s.SegmentSize, s.RetentionBytes > 0 || l.isSet("segmentSize")
}

func (l *loader) checkSizes() {
	c := l.config
	if c.Connections.LowWater >= c.Connections.HighWater {
		l.fail("%s=%d must be less than %s=%d", l.withSource("lowWater"), c.Connections.LowWater, l.withSource("highWater"),
			c.Connections.HighWater)
	}
	segment, planned := l.plannedSegment()
	named := l.withSource("segmentSize")
	// A larger message gets an oversized segment, which matters only if the sizes were planned.
	if planned && int64(c.Connections.MaxPacket) > segment/2 {
		because := ""
		if !l.isSet("segmentSize") {
			because = ", because " + l.withSource("retentionBytes") + " is set"
		}
		l.fail("%s=%d must be at most half of %s=%d%s: set maxPacketSizeInByte=%d",
			l.withSource("maxPacketSizeInByte"), c.Connections.MaxPacket, named, segment, because, segment/2)
	}
	if c.Store.RetentionBytes > 0 && c.Store.RetentionBytes < 2*segment {
		l.fail("%s=%d must be 0 or at least twice %s=%d, because the log is deleted one segment at a time",
			l.withSource("retentionBytes"), c.Store.RetentionBytes, named, segment)
	}
}
