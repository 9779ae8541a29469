package head

// ContractGap returns the names by which a head's contract_fields differ from the nearest
// list that a release of LoopX wrote, and nil for such a list.
func ContractGap(declared []string, readRecord string) []string {
	return contractGap(declared, readRecord)
}
