interface JobKey {
    readonly scope: string;
    readonly id: string;
}
type Micros = number;
export { JobKey, Micros };
