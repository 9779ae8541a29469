package head

// ContractGap returns the fields in which a head's contract_fields differ from the nearest list of any LoopX
// release, or nil if they match one.
func ContractGap(declared []string, readRecord string) []string {
	return differingContractFields(declared, readRecord)
}
