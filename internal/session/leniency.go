package session

// Leniency lists the behavior that lenientMqtt changes. Each field replaces an answer that the
// specification allows or requires, but that common client libraries do not survive. The zero value
// keeps the strict answers, on which existing programs may rely. See docs/reference/libraries.md.
type Leniency struct {
	// CloseInsteadOfRefusing closes a CONNECT that fails for a temporary cause without a CONNACK.
	// MQTT.js and libmosquitto reconnect after a lost connection, but never after a refusal.
	CloseInsteadOfRefusing bool
	// CloseWithoutNotice sends no DISCONNECT for a temporary cause, such as a shutdown, a drain or
	// a failure of the store, unless it names another server. Old versions of libmosquitto take a
	// DISCONNECT for their own, and exit.
	CloseWithoutNotice bool
	// SkipLargePublishes discards a PUBLISH above Limits.MaxPacket, and keeps the connection open.
	// Many libraries resend the message after every reconnect, and so never get past it.
	SkipLargePublishes bool
	// SkipUnstorablePublishes does the same for a PUBLISH within Limits.MaxPacket that is too large
	// for the memory limit or for the store.
	SkipUnstorablePublishes bool
	// ThrottleBursts slows down a client that exceeds our Receive Maximum, as in MQTT 3. MQTT.js
	// and MQTTnet ignore that limit.
	ThrottleBursts bool
	// CompleteUnknownReleases answers a PUBREL for an unknown packet ID with success. MQTT.js
	// otherwise reports a delivered message as failed if it has lost the first PUBCOMP.
	CompleteUnknownReleases bool
	// HoldSubscriptions makes a SUBSCRIBE wait for room on a full disk. No library repeats a
	// subscription that was refused.
	HoldSubscriptions bool
	// CopyPerIdentifier sends a message once for each subscription identifier. Node-RED drops a
	// message that has several, and libmosquitto disconnects.
	CopyPerIdentifier bool
}

// Lenient returns the behavior of lenientMqtt=true.
func Lenient() Leniency {
	return Leniency{
		CloseInsteadOfRefusing:  true,
		CloseWithoutNotice:      true,
		SkipLargePublishes:      true,
		SkipUnstorablePublishes: true,
		ThrottleBursts:          true,
		CompleteUnknownReleases: true,
		HoldSubscriptions:       true,
		CopyPerIdentifier:       true,
	}
}
