import java.nio.file.Path;
import java.util.Map;
import java.util.Set;
import org.elasticsearch.common.logging.LogConfigurator;
import org.elasticsearch.common.settings.Settings;
import org.elasticsearch.node.InternalSettingsPreparer;
import org.elasticsearch.node.Node;
import org.elasticsearch.plugins.PluginsLoader;

/** Runs an Elasticsearch 9 node from the server's jars. Arguments: the home and config directories. */
public class ElasticsearchNode {
  public static void main(String[] args) throws Exception {
    LogConfigurator.setNodeName("node");
    LogConfigurator.configureWithoutConfig(Settings.EMPTY);
    var home = Settings.builder().put("path.home", args[0]).build();
    var environment = InternalSettingsPreparer.prepareEnvironment(home, Map.of(), Path.of(args[1]), () -> "node");
    var modules = PluginsLoader.loadModulesBundles(environment.modulesDir(), false);
    new Node(environment, PluginsLoader.createPluginsLoader(modules, Set.of(), Map.of(), false)).start();
    Thread.currentThread().join(); // the node has only daemon threads
  }
}
