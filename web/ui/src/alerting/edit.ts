// Writes what the form changes in one rule. The API takes whole groups, so a write keeps what others have changed in the other rules.
// A response may be lost. So an edit remembers what it has sent, and a repeated save finds its own work and adds nothing.

import { Conflict, hasStatus, Mistake } from '../shared/form'
import { builtInPrefix, replacesBuiltIn } from '../shared/rules'
import { canonical } from '../shared/same'
import { parseDuration } from '../shared/time'
import { isDots, newRule, readGroup, writeGroup, type Opened, type WrittenGroup, type WrittenRule } from './ruler'

// How often a save is tried while others keep saving first, and how many names are tried for a new group.
const attemptsMax = 10

const written = (rule: WrittenRule) => canonical({ ...rule, for: parseDuration(rule.for ?? '') ?? 0 })

// groupName is the name of the nth choice for a new alert's group. A renamed alert stays in its group, and so holds the first choice.
function groupName(alert: string, nth: number): string {
  const name = isDots(alert) || alert.startsWith(builtInPrefix) ? `alert ${alert}` : alert
  return nth > 1 ? `${name} ${nth}` : name
}

// RuleEdit lasts as long as one form. opened is the rule as it was last read or saved.
export class RuleEdit {
  private sent = new Set<string>() // since then
  private unconfirmed?: string // the name of a new group whose write has had no response

  constructor(public opened: Opened) {}

  get rule(): WrittenRule {
    return this.opened.group.rules[this.opened.index]
  }

  // asNew begins another alert. Its group gets the labels and the interval of this one's.
  asNew(): RuleEdit {
    const fresh = newRule('')
    return new RuleEdit({ ...fresh, group: { ...this.opened.group, ...fresh.group } })
  }

  // save replaces the rule, or creates it. With force it also replaces what somebody else has made of the rule.
  async save(rule: WrittenRule, force = false) {
    this.sent.add(written(rule))
    if (this.unconfirmed !== undefined) await this.adopt(this.unconfirmed)
    const isNew = this.opened.group.name === ''
    this.opened = isNew ? await this.create(rule) : await this.change((rules, index) => rules.toSpliced(index, 1, rule), force)
    this.sent.clear()
  }

  // remove keeps the other rules of the group. To delete the replacement of a built-in alert restores that alert.
  async remove() {
    await this.change((rules, index) => (replacesBuiltIn(this.opened.group) || rules.length === 1 ? undefined : rules.toSpliced(index, 1)))
  }

  // turnOff replaces a built-in alert by no rule.
  async turnOff() {
    await this.change(() => [])
  }

  // adopt goes on with the group that a write without a response has created.
  private async adopt(name: string) {
    const found = await readGroup(this.opened.namespace, name)
    const index = found?.group.rules.findIndex((r) => this.sent.has(written(r))) ?? -1
    if (found && index >= 0) this.opened = { ...this.opened, ...found, index }
    this.unconfirmed = undefined
  }

  private async create(rule: WrittenRule): Promise<Opened> {
    const { namespace } = this.opened
    for (let nth = 1; nth <= attemptsMax; nth++) {
      const group = { ...this.opened.group, name: groupName(rule.alert!, nth), rules: [rule] }
      this.unconfirmed = group.name
      try {
        const version = await writeGroup(namespace, group)
        this.unconfirmed = undefined
        return { namespace, group, index: 0, version }
      } catch (error) {
        if (!hasStatus(error, 412)) throw error
      }
      this.unconfirmed = undefined
      if ((await readGroup(namespace, group.name))?.group.rules.some((r) => r.alert === rule.alert)) break
    }
    throw new Mistake(`The namespace ${namespace} already has an alert ${rule.alert}. Choose another name.`)
  }

  // change applies edit to the latest version of the group. If edit returns nothing, the group is deleted.
  private async change(edit: (rules: WrittenRule[], index: number) => WrittenRule[] | undefined, force = false): Promise<Opened> {
    let current = this.opened
    for (let attempt = 1; ; attempt++) {
      const rules = edit(current.group.rules, current.index)
      const group = { ...current.group, rules: rules ?? [] }
      try {
        return { ...current, group, version: await writeGroup(current.namespace, group, current.version, !rules) }
      } catch (error) {
        if (!(hasStatus(error, 412) || (!rules && hasStatus(error, 404))) || attempt === attemptsMax) throw error
      }
      const latest = await readGroup(current.namespace, group.name)
      const removes = group.rules.length < current.group.rules.length
      if (removes && isDone(latest?.group, rules, this.rule, this.opened.group)) return current
      const next = latest ?? { group: { ...group, rules: [] }, version: undefined }
      current = { ...current, ...next, index: this.locate(next.group, force) }
    }
  }

  // locate finds the rule in a newer version of its group. With force, a rule that is gone gets the place after the last one.
  private locate({ rules }: WrittenGroup, force: boolean): number {
    const nearest = (fits: (r: WrittenRule) => boolean) => {
      const distance = (i: number) => Math.abs(i - this.opened.index)
      return rules.flatMap((r, i) => (fits(r) ? [i] : [])).sort((a, b) => distance(a) - distance(b)).at(0)
    }
    const own = nearest((r) => written(r) === written(this.rule) || this.sent.has(written(r)))
    if (own !== undefined) return own
    // Another rule of the same name is no version of this one.
    const others = this.opened.group.rules.toSpliced(this.opened.index, 1).map(written)
    const changed = nearest((r) => r.alert === this.rule.alert && !others.includes(written(r)))
    if (force) return changed ?? rules.length
    const gone = replacesBuiltIn(this.opened.group) ? 'restored or turned off' : 'deleted or renamed'
    throw new Conflict(`Somebody has ${changed === undefined ? gone : 'changed'} the alert ${this.rule.alert} in the meantime.`)
  }
}

// isDone reports whether a removal has nothing left to do, as after a lost response. wanted are the rules that it was to leave.
function isDone(latest: WrittenGroup | undefined, wanted: WrittenRule[] | undefined, rule: WrittenRule, opened: WrittenGroup): boolean {
  if (replacesBuiltIn(opened)) return wanted ? latest?.rules.length === 0 : !latest
  const namesakes = (rules: WrittenRule[] = []) => rules.filter((r) => r.alert === rule.alert).length
  // A renamed rule leaves no namesake either, but keeps the length of its group.
  return namesakes(latest?.rules) < namesakes(opened.rules) && (latest?.rules.length ?? 0) < opened.rules.length
}
