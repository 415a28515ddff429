import java.io.File;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** Runs HDFS with WebHDFS on loopback. Arguments: DATA_DIR DATANODES RPC_PORT HTTP_PORT. */
public class HdfsMain {
  public static void main(String[] a) throws Exception {
    File base = new File(a[0]).getAbsoluteFile();
    boolean fresh = !new File(base, "name-0-1/current/VERSION").exists();
    Configuration conf = new Configuration();
    conf.set(MiniDFSCluster.HDFS_MINIDFS_BASEDIR, base.getPath());
    conf.set("dfs.namenode.rpc-bind-host", "127.0.0.1");
    conf.set("dfs.namenode.http-bind-host", "127.0.0.1");
    conf.setBoolean("dfs.webhdfs.enabled", true);
    conf.setInt("dfs.replication", Integer.parseInt(a[1]));
    conf.setBoolean("dfs.permissions.enabled", false);
    MiniDFSCluster cluster = new MiniDFSCluster.Builder(conf)
        .numDataNodes(Integer.parseInt(a[1])).nameNodePort(Integer.parseInt(a[2])).nameNodeHttpPort(Integer.parseInt(a[3]))
        .format(fresh).manageNameDfsDirs(true).manageDataDfsDirs(true).build();
    cluster.waitActive();
    System.out.println("HDFS is ready at " + cluster.getURI());
    Runtime.getRuntime().addShutdownHook(new Thread(() -> cluster.shutdown(false)));
    Thread.currentThread().join();
  }
}
