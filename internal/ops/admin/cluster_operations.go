package admin

// remoteOperations lists all that another node can ask of this one. Their names, inputs and outputs
// are a format that consecutive releases share, and must hold neither payloads nor secrets.
func remoteOperations() []remoteOperation {
	return []remoteOperation{
		// One client
		opLocateClient, opShowClient, opDisconnect, opEndSession, opEvidence, opExplain, opPermissions,

		// Many clients
		opDeleteSessions,

		// Lists
		opConnections, opPresence, opTop, opGroups, opBridges, opDiscardSetAside,

		// Events, traces and the node itself
		opEvents, opStartTrace, opStopTrace, opTraces, opReceivers,
		opStorage, opQueues, opSeries, opTopTopics, opLogLevel,

		// Drains
		opStanding, opDrain, opCancelDrain,

		// Settings
		opSharedSettings,
	}
}
